/**
 * Periodically reads every block and checks its checksum, which is called a scrub. Without it, damage would only be
 * found when a block is needed, and by then the other copies might be damaged too. The scrub reads each pack
 * sequentially, which is fastest on a hard disk. `node.ts` starts it after the index has been compared with the packs.
 */

import { errorMessage, type Logger, LoopWorker, pause, pauseOrThrow, type WorkerStatus } from '@quorate/base'
import type { BlockStore } from './block-store.ts'
import { despiteBusyDisks } from './disk-io.ts'
import type { Turn } from './pace.ts'
import { isSamePlace } from './pack-format.ts'
import { listPack, readListed } from './pack-listing.ts'
import { cidOfKey } from './pack-scan.ts'
import { tableChange } from './pack-tables.ts'
import { loadScrubProgress, type ScrubPass, type ScrubProgress, scrubChanges } from './scrub-progress.ts'

const MIB = 1024 * 1024
/** Minimum read rate, which applies to small stores. */
const LEAST_BYTES_PER_SECOND = 8 * MIB
/** Maximum read rate. This is about the throughput of one hard disk. */
const MOST_BYTES_PER_SECOND = 128 * MIB
/**
 * The read rate is chosen so that a pass takes this fraction of the scrub interval. The rest allows for pauses in
 * favour of uploads and reads.
 */
const INTERVAL_SHARE = 0.8
/** The rate limiter only sleeps when it is at least this far ahead. Shorter delays accumulate. */
const LEAST_PAUSE_MS = 10
/** How often the progress is saved. After a crash, the scrub repeats at most this much work, plus one pack. */
const SAVE_INTERVAL_MS = 5000
/** The blocks of damaged packs are found by scanning the index. One scan is made for up to this many packs. */
const UNLISTED_PACKS = 1000
/**
 * Longest sleep before checking again whether a pass is due. A rebuild of the index can make a pass due at any time.
 */
const LONGEST_WAIT_MS = 60_000

export interface ScrubInit {
  readonly blocks: BlockStore
  readonly logger: Logger
  /** Time from the start of one pass to the start of the next. 0 turns the scrub off. */
  readonly intervalMs: number
}

/** Returns the read rate, in bytes per second, for scrubbing a store of this size once per interval. */
export const scrubRate = (bytes: number, intervalMs: number): number =>
  Math.min(MOST_BYTES_PER_SECOND, Math.max(LEAST_BYTES_PER_SECOND, (bytes * 1000) / (intervalMs * INTERVAL_SHARE)))

export class Scrubber extends LoopWorker {
  readonly #init: ScrubInit
  /** Returns a description of the running pass for the status. Undefined if no pass is running. */
  #describe: (() => string) | undefined
  #damaged = 0

  constructor(init: ScrubInit) {
    super('scrub')
    this.#init = init
    if (init.intervalMs === 0) this.activity.wait('off', 'scrub_interval is 0')
    else this.activity.wait('idle', 'it waits for the check of the store')
  }

  override status(): WorkerStatus {
    return { ...super.status(), ...(this.#describe && { detail: this.#describe() }) }
  }

  protected async run(signal: AbortSignal): Promise<void> {
    const { blocks, logger, intervalMs } = this.#init
    while (intervalMs > 0 && !signal.aborted) {
      try {
        let progress = loadScrubProgress(blocks.index)
        // Start the interval now if nothing is stored, or if the stored time is in the future because the clock was set
        // back.
        if (progress === undefined || progress.lastBeganAtMs > Date.now()) {
          progress = { ...progress, lastBeganAtMs: Date.now() }
          await blocks.commit(scrubChanges(progress))
        }
        const dueAtMs = progress.lastBeganAtMs + intervalMs
        const waitMs = dueAtMs - Date.now()
        if (progress.pass !== undefined || waitMs <= 0) await this.#pass(progress, signal)
        else {
          const last =
            progress.lastTookMs === undefined ? '' : `the last pass took ${durationOf(progress.lastTookMs)}; `
          this.activity.wait('idle', `${last}next pass at ${new Date(dueAtMs).toISOString().slice(0, 19)}Z`)
          await pause(Math.min(waitMs, LONGEST_WAIT_MS), signal)
        }
      } catch (error) {
        if (signal.aborted) return
        this.activity.fail(error)
        logger.warn({ error: errorMessage(error) }, 'cannot compare the blocks with their checksums, will try again')
        await pause(Math.min(intervalMs, LONGEST_WAIT_MS), signal)
      }
    }
  }

  async #pass(progress: ScrubProgress, signal: AbortSignal): Promise<void> {
    const { blocks, logger, intervalMs } = this.#init
    const pass = progress.pass ?? { beganAtMs: Date.now(), tookMs: 0, pack: -1, unlisted: [] }
    const turn = blocks.pace.turn(signal)
    const packs = Uint32Array.from(blocks.packs.sizes.keys()).filter((pack) => pack > pass.pack)
    const sizeOf = (pack: number): number => blocks.packs.sizes.get(pack) ?? 0
    const totalBytes = packs.reduce((sum, pack) => sum + sizeOf(pack), 0)
    const rate = scrubRate(blocks.packs.bytes, intervalMs)
    const [resumedAtMs, earlierMs] = [performance.now(), pass.tookMs]
    let [allowedAtMs, savedAtMs, readBytes] = [resumedAtMs, resumedAtMs, 0]
    const onRead = async (bytes: number): Promise<void> => {
      readBytes += bytes
      const nowMs = performance.now()
      // After pauses for uploads and reads, the scrub catches up with its schedule, but never exceeds
      // `MOST_BYTES_PER_SECOND`.
      const plannedAtMs = resumedAtMs + (readBytes * 1000) / rate
      allowedAtMs = Math.max(allowedAtMs, nowMs - LEAST_PAUSE_MS) + (bytes * 1000) / MOST_BYTES_PER_SECOND
      const waitMs = Math.max(plannedAtMs, allowedAtMs) - nowMs
      if (waitMs >= LEAST_PAUSE_MS) await pauseOrThrow(waitMs, signal)
    }
    const save = (): Promise<void> => {
      savedAtMs = performance.now()
      pass.tookMs = earlierMs + savedAtMs - resumedAtMs
      return blocks.commit(scrubChanges({ ...progress, pass }))
    }
    this.#damaged = 0
    this.activity.begin('blocks read')
    this.#describe = () => {
      const ms = performance.now() - resumedAtMs
      const realRate = readBytes === 0 ? rate : (readBytes * 1000) / ms
      const leftMs = (Math.max(0, totalBytes - readBytes) * 1000) / realRate
      return `${(realRate / MIB).toFixed(1)} MiB/s; this pass takes about ${durationOf(earlierMs + ms + leftMs)}, of which ${durationOf(leftMs)} are left`
    }
    try {
      for (const pack of packs) {
        if (!(await despiteBusyDisks(() => this.#readPack(pack, turn, onRead), signal))) pass.unlisted.push(pack)
        pass.pack = pack
        if (pass.unlisted.length >= UNLISTED_PACKS) await this.#readUnlisted(pass, turn, signal)
        if (performance.now() - savedAtMs >= SAVE_INTERVAL_MS) await save()
        if (turn.isOver) await turn.pause()
      }
      if (pass.unlisted.length > 0) await this.#readUnlisted(pass, turn, signal)
    } catch (error) {
      await save()
      throw error
    } finally {
      this.#describe = undefined
    }
    await blocks.commit(
      scrubChanges({ lastBeganAtMs: pass.beganAtMs, lastTookMs: earlierMs + performance.now() - resumedAtMs })
    )
    this.activity.finish()
    const damaged = this.#damaged
    logger[damaged === 0 ? 'debug' : 'warn']({ damaged }, 'compared all blocks with their checksums')
  }

  /**
   * Checks the blocks of one pack.
   *
   * @returns false if the pack is damaged and may contain blocks that could not be listed
   */
  async #readPack(pack: number, turn: Turn, onRead: (bytes: number) => Promise<void>): Promise<boolean> {
    const { blocks } = this.#init
    blocks.lookAt(pack)
    if (!blocks.packs.sizes.has(pack)) return true
    const list = await listPack(blocks, pack, turn)
    // The index records a table, but the table is damaged. Remove the entry, so that `pack-sealer.ts` appends a new
    // table.
    if (!list.isTable && blocks.tables.rangeOf(pack) !== undefined && blocks.index.coveredBytes(pack) !== undefined)
      await blocks.commit([tableChange(pack)])
    let end = 0
    for await (const [{ key, place }, bytes] of readListed(blocks, list, turn)) {
      if (bytes === undefined) {
        if (isSamePlace(blocks.index.place(key), place)) this.#verify(key)
        // The damaged block is garbage. Invalidate the table, because a rebuild of the index would otherwise restore
        // the block from it.
        else blocks.tables.revoke(pack)
      }
      this.activity.advance()
      await onRead(place.offset + place.bytes - end)
      end = place.offset + place.bytes
    }
    return list.isComplete
  }

  async #readUnlisted(pass: ScrubPass, turn: Turn, signal: AbortSignal): Promise<void> {
    const packs = new Set(pass.unlisted)
    for await (const page of this.#init.blocks.index.places(signal)) {
      for (const [key, { pack }] of page) {
        if (packs.has(pack)) this.#verify(key)
        if (turn.isOver) await turn.pause()
      }
    }
    pass.unlisted = []
  }

  #verify(key: string): void {
    const cid = cidOfKey(key)
    if (cid === undefined || this.#init.blocks.verify(cid) !== 'damaged') return
    this.#damaged++
    this.activity.noteError(`block ${cid} is damaged`)
  }
}

function durationOf(ms: number): string {
  const seconds = ms / 1000
  if (seconds < 120) return `${Math.ceil(seconds)} s`
  if (seconds < 7200) return `${Math.round(seconds / 60)} min`
  return seconds < 172_800 ? `${(seconds / 3600).toFixed(1)} h` : `${(seconds / 86_400).toFixed(1)} days`
}
