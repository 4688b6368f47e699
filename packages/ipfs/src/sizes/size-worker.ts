import { LoopWorker, pause, Wakeup } from '@quorate/base'
import { IpfsRequestError } from '../errors.ts'
import { putSize, type SizeChange, type SizeTable } from './size-table.ts'

/** Pins beyond this are found by a scan of all pins. */
const MAX_QUEUED = 10_000
/** Sizes are saved together, when there are so many or the first is so old. */
const SAVE_COUNT = 256
const SAVE_MS = 1000
/** New pins wait so long, because the embedder usually makes more of them. */
const GATHER_MS = 500
const RETRY_MS = 15_000
/** Pins that could not be measured are tried again after this time. */
const RETRY_SKIPPED_MS = 3_600_000

export interface SizeWorkerComponents {
  readonly table: Pick<SizeTable, 'get'>
  /** Lists the size IDs of all pins, always in the same order. @param after - the last one that was seen */
  pins(after: string | undefined, signal: AbortSignal): AsyncIterable<readonly string[]>
  /** Undefined if the node does not have the whole pin. @throws {IpfsRequestError} if only this pin cannot be measured */
  measure(id: string, signal: AbortSignal): Promise<number | undefined>
  save(changes: readonly SizeChange[]): Promise<void>
  /** Called between pieces of work, to let other work go first. */
  pause(signal: AbortSignal): Promise<void>
}

export class SizeWorker extends LoopWorker {
  readonly #parts: SizeWorkerComponents
  readonly #queue = new Set<string>()
  /** The pins that leave the queue after the next save. */
  #taken = new Set<string>()
  /** How far the scan for pins without a size is. Undefined if none is needed. */
  #scan: { after?: string | undefined } | undefined = {}
  #hasOverflowed = false
  #skipped = 0
  #retrySkipped: NodeJS.Timeout | undefined
  readonly #wakeup = new Wakeup()

  constructor(components: SizeWorkerComponents) {
    super('sizes')
    this.#parts = components
  }

  override stop(): Promise<void> {
    clearTimeout(this.#retrySkipped)
    return super.stop()
  }

  /** Whether every pin has its size. */
  get isComplete(): boolean {
    return !this.#hasWork && this.#skipped === 0
  }

  /** Measures a new pin soon, unless it has a size. */
  add(id: string): void {
    // It may have been incomplete when it was taken.
    this.#taken.delete(id)
    if (this.#queue.size < MAX_QUEUED) this.#queue.add(id)
    else this.#hasOverflowed = true
    this.#wakeup.wake()
  }

  get #hasWork(): boolean {
    return this.#scan !== undefined || this.#hasOverflowed || this.#queue.size > 0
  }

  protected async run(signal: AbortSignal): Promise<void> {
    for (let waitMs = 0; await pause(waitMs, signal); ) {
      try {
        await this.#work(signal)
        waitMs = GATHER_MS
      } catch (error) {
        if (!signal.aborted) this.activity.fail(error)
        waitMs = RETRY_MS
      }
      if (this.#hasWork) continue
      await this.#wakeup.wait(undefined, signal)
      waitMs = this.#scan === undefined ? GATHER_MS : 0
    }
  }

  async #work(signal: AbortSignal): Promise<void> {
    this.activity.begin('pins measured')
    while (this.#hasWork) {
      if (this.#scan === undefined && this.#hasOverflowed) this.rescan()
      await this.#findMissing(signal)
      await this.#measureQueued(signal)
    }
    this.activity.finish(this.#skipped === 0 ? '' : `pins that could not be measured: ${this.#skipped}`)
    if (this.#skipped === 0 || signal.aborted) return
    this.#retrySkipped ??= setTimeout(() => {
      this.#retrySkipped = undefined
      this.rescan()
    }, RETRY_SKIPPED_MS)
  }

  /** Looks for missing sizes among all pins. */
  rescan(): void {
    this.#scan = {}
    this.#hasOverflowed = false
    this.#skipped = 0
    this.#wakeup.wake()
  }

  /** Fills the queue. The list is closed before pins are measured, because that can take hours. */
  async #findMissing(signal: AbortSignal): Promise<void> {
    const scan = this.#scan
    if (scan === undefined) return
    for await (const ids of this.#parts.pins(scan.after, signal)) {
      const sizes = await this.#parts.table.get(ids)
      for (const [at, id] of ids.entries()) if (sizes[at] === undefined) this.#queue.add(id)
      scan.after = ids.at(-1) ?? scan.after
      if (this.#queue.size >= MAX_QUEUED / 2) return
      await this.#parts.pause(signal)
      signal.throwIfAborted()
    }
    if (this.#scan === scan) this.#scan = undefined
  }

  /** A pin stays in the queue until its size is saved, so a failure loses none. */
  async #measureQueued(signal: AbortSignal): Promise<void> {
    while (this.#queue.size > 0) {
      const ids = this.#queue.values().take(SAVE_COUNT).toArray()
      const known = await this.#parts.table.get(ids)
      const changes: SizeChange[] = []
      const endMs = performance.now() + SAVE_MS
      this.#taken = new Set()
      for (const [at, id] of ids.entries()) {
        await this.#parts.pause(signal)
        signal.throwIfAborted()
        this.#taken.add(id)
        const bytes = known[at] === undefined ? await this.#measure(id, signal) : undefined
        if (bytes !== undefined) changes.push(putSize(id, bytes))
        if (performance.now() > endMs) break
      }
      if (changes.length > 0) await this.#parts.save(changes)
      for (const id of this.#taken) this.#queue.delete(id)
      this.activity.advance(changes.length)
    }
  }

  async #measure(id: string, signal: AbortSignal): Promise<number | undefined> {
    try {
      return await this.#parts.measure(id, signal)
    } catch (error) {
      if (!(error instanceof IpfsRequestError)) throw error
      this.#skipped++
      this.activity.noteError(error)
      return undefined
    }
  }
}
