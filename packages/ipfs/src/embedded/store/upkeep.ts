/**
 * Background work that ensures the embedded node only reports pins whose blocks it really has. Started by `node.ts`. It
 * has three jobs:
 *
 * - After a start, it compares the index with the packs (`store-check.ts`).
 * - It regularly checks the sizes of the packs, to detect deleted or truncated files.
 * - After blocks are lost, it runs an *audit* to find the pins that needed them (`pin-audit.ts`). These pins are
 *   reported as absent from then on, so the embedder (the program that embeds the node) reports them and fetches their
 *   blocks again.
 */

import { errorMessage, type Logger, pause, pauseOrThrow, retry } from '@quorate/base'
import { isDamage } from '@quorate/base/disk'
import type { BlockStore } from './block-store.ts'
import { DiskBusyError } from './disk-io.ts'
import { isComplete } from './pin-audit.ts'
import type { PinStore } from './pin-store.ts'
import { type CheckListener, checkStore } from './store-check.ts'

/** Number of packs whose size is checked in each interval. That is about 64 GiB of content. */
const WATCHED_PACKS = 1000
const WATCH_INTERVAL_MS = 2000
const RETRY_MS = 1000
/**
 * During a long audit, the embedder is notified of lost pins at most this often, because each notification makes it
 * compare all pins.
 */
const REPORT_INTERVAL_MS = 5000
const MARKS_AT_A_TIME = 1024

export interface UpkeepComponents extends Required<CheckListener> {
  readonly blocks: BlockStore
  readonly pins: PinStore
  readonly logger: Logger
  /** Resolves conflicts between packs with the same number. Resolves to true if the store must be checked again. */
  readonly settleDuplicates: () => Promise<boolean>
  /** Called after each check of the store. Blocks that never left the index may have become readable again. */
  readonly onChecked: () => Promise<void>
  /** Called when pins have been marked as incomplete, and are therefore reported as absent. */
  readonly onPinsLost: () => void
  /** Called when the index is so damaged that it cannot be corrected while it is open. */
  readonly onUnusable: (error: unknown) => void
}

const CHECKING = 'the IPFS node is still comparing its index with its packs'

export class Upkeep {
  /** The reason why the index may not agree with the packs. Undefined once a check has confirmed that they agree. */
  doubt: string | undefined = CHECKING
  readonly #parts: UpkeepComponents
  readonly #signal: AbortSignal
  #checking: Promise<void> = Promise.resolve()
  /** True if packs have appeared that the running check may have missed. */
  #hasNewPacks = false
  #auditing: Promise<void> | undefined
  #loops: readonly Promise<void>[] = []

  /** @param signal - stops all background work */
  constructor(components: UpkeepComponents, signal: AbortSignal) {
    this.#parts = components
    this.#signal = signal
  }

  /** @param onChecked - called when the index agrees with the packs */
  start(onChecked: () => void): void {
    this.#checking = this.#persist('compare the index with the packs', () => this.#check())
    const checked = this.#checking.then(() => {
      if (!this.#signal.aborted) onChecked()
    })
    this.#loops = [this.#watch(), checked]
  }

  /** Checks the store again, because a disk with packs has appeared. */
  checkAgain(): void {
    this.#parts.blocks.packs.diskChanges++
    this.#hasNewPacks = true
    if (this.doubt !== undefined) return
    this.doubt = CHECKING
    this.#checking = this.#persist('compare the index with the packs', () => this.#check())
  }

  /** Resolves when the check of the store and any running audit have finished or have been aborted. */
  async settled(): Promise<void> {
    await this.#checking
    await this.#auditing
  }

  /** Like `settled`, but resolves after `limitMs` at the latest. */
  async settledWithin(limitMs: number, signal: AbortSignal): Promise<void> {
    const done = new AbortController()
    const limit = pauseOrThrow(limitMs, AbortSignal.any([signal, done.signal]))
    await Promise.race([this.settled(), limit]).finally(() => done.abort())
  }

  /** Resolves when all background work has stopped. Call it after the signal has aborted. */
  async ended(): Promise<void> {
    await Promise.all([this.settled(), ...this.#loops])
  }

  /** Starts an audit to find incomplete pins, if the store has lost blocks. */
  audit(): void {
    if (this.doubt !== undefined || this.#auditing !== undefined || !this.#parts.blocks.hasLoss) return
    if (this.#signal.aborted) return
    this.#auditing = this.#persist('find the pins that lack blocks', () => this.#audit()).finally(() => {
      this.#auditing = undefined
      this.audit()
    })
  }

  async #check(): Promise<void> {
    const { blocks, logger } = this.#parts
    const folders = blocks.packs.listed.length === 0 ? blocks.packs.folder : 'the folders of the disks'
    try {
      do {
        this.#hasNewPacks = false
        const { found, lost } = await checkStore(blocks, this.#parts, this.#signal)
        await this.#parts.onChecked()
        if (found > 0) logger.info({ found }, 'added blocks to the index that were only in the packs')
        if (lost > 0) logger.error({ lost }, `blocks are lost: files in ${folders} are missing or too short`)
      } while ((await this.#parts.settleDuplicates()) || this.#hasNewPacks)
    } catch (error) {
      this.doubt = `the IPFS node cannot compare its index with its packs: ${errorMessage(error)}`
      throw error
    }
    this.doubt = undefined
    this.audit()
  }

  async #audit(): Promise<void> {
    const { blocks, pins, logger, onPinsLost } = this.#parts
    // The loss may have been reported in the middle of a read, so let that read finish first.
    await pause(0)
    const explained = blocks.beginExplainingLoss()
    let marks: Promise<void>[] = []
    let count = 0
    let reportedAtMs = performance.now()
    const report = (): void => {
      if (count === 0) return
      logger.error({ count }, 'pins have lost blocks on this disk. They are fetched again if another node has them')
      onPinsLost()
      count = 0
      reportedAtMs = performance.now()
    }
    try {
      for await (const pin of pins.list()) {
        this.#signal.throwIfAborted()
        if (performance.now() - reportedAtMs >= REPORT_INTERVAL_MS) report()
        if (pins.isMarkedOnDisk(pin.cid) || (await isComplete(blocks, pin, this.#signal))) continue
        count++
        const mark = pins.markIncomplete(pin.cid)
        // This only prevents an unhandled rejection. `Promise.all` throws the error below.
        mark.catch(() => undefined)
        if (marks.push(mark) === MARKS_AT_A_TIME) {
          await Promise.all(marks)
          marks = []
        }
      }
    } finally {
      report()
    }
    await Promise.all(marks)
    await explained()
  }

  async #watch(): Promise<void> {
    const { blocks } = this.#parts
    let packs: Iterator<number> = blocks.packs.sizes.keys()
    await this.#persist('look at the packs', async () => {
      for (;;) {
        await pauseOrThrow(WATCH_INTERVAL_MS, this.#signal)
        const turn = blocks.pace.turn(this.#signal)
        for (let count = 0; count < WATCHED_PACKS; count++) {
          const next = packs.next()
          if (next.done === true) {
            packs = blocks.packs.sizes.keys()
            break
          }
          try {
            blocks.lookAt(next.value)
          } catch (error) {
            if (!(error instanceof DiskBusyError)) throw error
          }
          if (turn.isOver) await turn.pause()
        }
      }
    })
  }

  /** Repeats `work` until it succeeds or the signal aborts. Never rejects. */
  async #persist(what: string, work: () => Promise<void>): Promise<void> {
    const signal = this.#signal
    let logged = ''
    const attempt = (): Promise<void> =>
      work().catch((error: unknown) => {
        if (signal.aborted) throw error
        const reason = errorMessage(error)
        if (isDamage(error)) this.#parts.onUnusable(error)
        else if (reason !== logged) this.#parts.logger.error({ error: reason }, `cannot ${what}, will try again`)
        logged = reason
        throw error
      })
    await retry(attempt, { firstPauseMs: RETRY_MS, longestPauseMs: 60_000, signal }).catch(() => undefined)
  }
}
