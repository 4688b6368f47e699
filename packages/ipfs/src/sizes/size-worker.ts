/**
 * A background worker that measures the pins that have no stored size, and saves the results in `size-table.ts`. Used
 * by `pin-sizes.ts` for the embedded node, and by `kubo-sizes.ts` for a Kubo daemon.
 */

import { LoopWorker, pause, Wakeup } from '@quorate/base'
import { IpfsRequestError } from '../errors.ts'
import { putSize, type SizeChange, type SizeTable } from './size-table.ts'

/** Maximum number of pins in the queue. Pins that do not fit are found later by a scan of all pins. */
const MAX_QUEUED = 10_000
/** Sizes are saved in batches. A batch ends after `SAVE_COUNT` pins or after `SAVE_MS`. */
const SAVE_COUNT = 256
const SAVE_MS = 1000
/** Delay before new pins are measured, so that pins that are created together are handled in one batch. */
const GATHER_MS = 500
const RETRY_MS = 15_000
/** Pins that could not be measured are tried again after this time. */
const RETRY_SKIPPED_MS = 3_600_000

export interface SizeWorkerComponents {
  readonly table: Pick<SizeTable, 'get'>
  /**
   * Lists the size IDs (see `size-table.ts`) of all pins, page by page and always in the same order.
   *
   * @param after - the list resumes after this ID
   */
  pins(after: string | undefined, signal: AbortSignal): AsyncIterable<readonly string[]>
  /**
   * Measures one pin. Resolves to undefined if the node does not have all of its blocks.
   *
   * @throws {IpfsRequestError} if the failure only affects this pin. The worker then skips the pin.
   */
  measure(id: string, signal: AbortSignal): Promise<number | undefined>
  save(changes: readonly SizeChange[]): Promise<void>
  /** Called between steps, so that other work can run first. */
  pause(signal: AbortSignal): Promise<void>
}

export class SizeWorker extends LoopWorker {
  readonly #parts: SizeWorkerComponents
  readonly #queue = new Set<string>()
  /** The pins in the current batch. They are removed from the queue once the batch is saved. */
  #taken = new Set<string>()
  /** The position of the scan for pins without a size. Undefined if no scan is needed. */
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

  /** Whether every pin has been measured. */
  get isComplete(): boolean {
    return !this.#hasWork && this.#skipped === 0
  }

  /** Queues a new pin for measuring. It is skipped if its size is already stored. */
  add(id: string): void {
    // Keep the pin queued even if it is in the current batch, because it may have been incomplete when it was measured.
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

  /** Starts a new scan of all pins for missing sizes. */
  rescan(): void {
    this.#scan = {}
    this.#hasOverflowed = false
    this.#skipped = 0
    this.#wakeup.wake()
  }

  /**
   * Continues the scan, and queues the pins that have no size. The list of pins is closed before measuring begins,
   * because measuring can take hours.
   */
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

  /** Measures the queued pins. A pin stays in the queue until its size is saved, so no pin is lost if a step fails. */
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
