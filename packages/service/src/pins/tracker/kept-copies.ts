/**
 * Unpins the content of removed pins when its retention period (`cluster.keep_removed`) is over. Used by `tracker.ts`.
 *
 * When a pin is removed but its content must be retained, the runner completes the unpin operation without calling the
 * IPFS node. It stores a *retention note* with the deadline instead. The content stays pinned on the IPFS node, but is
 * reported neither as a copy nor as a pending operation. A *release pass* reads these notes, and queues the unpin again
 * if the deadline has passed or the pin is no longer in the trash.
 */

import { errorMessage, slicesOf } from '@quorate/base'
import type { Retention } from '@quorate/ports'
import { clusterClock } from '@quorate/rules'
import { concerns } from './decide.ts'
import { queuedOperation } from './operation.ts'
import type { Update } from './operation-store.ts'
import type { TrackerParts } from './parts.ts'
import { selfOf } from './parts.ts'
import { placeholderPin } from './reconcile.ts'

/** Maximum number of concurrent reads of the trash. On a client, each read is a call to a server. */
const CONCURRENT_LOOKUPS = 32
/**
 * A release pass reads the deadlines of all removed content that this peer retains, and unpins the content that is due.
 * To limit its cost, each pass is followed by a pause of this multiple of its duration, and of at least
 * `SHORTEST_PAUSE_MS`.
 */
const PAUSE_FACTOR = 20
const SHORTEST_PAUSE_MS = 1000
/**
 * Longest wait before the deadlines of retained content are checked again. Deadlines are compared with the system
 * clock, so a longer timer could fire much too late if that clock were adjusted in the meantime.
 */
const LONGEST_PAUSE_MS = 10 * 60_000
const RETRY_MS = 10_000

export type KeptCopiesComponents = TrackerParts<
  'peerId' | 'store' | 'lookUp' | 'write' | 'clock' | 'logger' | 'stopping'
>

/**
 * Converts the deadline of retained content from the cluster's clock to the system clock. An inexact result is
 * harmless, because the converted deadline only decides when this peer reads the trash again. Whether the content is
 * released depends on what the trash says then.
 */
const bySystemClock = (deadlineMs: number): number => deadlineMs - clusterClock.offsetMs()

export class KeptCopies {
  readonly #parts: KeptCopiesComponents
  #running: Promise<void> = Promise.resolve()
  /**
   * The next pass that releases expired content, if one is waiting to start after the running pass. All requests for a
   * pass that arrive in the meantime share it.
   */
  #next: Promise<void> | undefined
  /**
   * Whether the next pass checks all retained content against the trash, including content whose deadline has not
   * passed yet.
   */
  #checksAll = false
  #timer: { readonly atMs: number; readonly cancel: () => void } | undefined
  #pauseMs = SHORTEST_PAUSE_MS

  constructor(components: KeptCopiesComponents) {
    this.#parts = components
  }

  /**
   * Schedules a check at the deadline of any removed content that these updates retain. Must be called after each write
   * to the operation store.
   */
  written(updates: readonly Update[]): void {
    for (const { kept } of updates) if (kept) this.#wakeAt(bySystemClock(kept.untilMs))
  }

  /**
   * Checks all removed content that this peer retains against the trash, and queues an unpin for the content that no
   * longer has to be retained. Never rejects: if the check fails, it is retried later.
   */
  releaseAll(): Promise<void> {
    this.#checksAll = true
    return this.#release()
  }

  /**
   * Waits for a running check of the retained content to finish. Call it after the `stopping` signal has been aborted.
   */
  async stop(): Promise<void> {
    this.#timer?.cancel()
    await this.#running
  }

  #wakeAt(dueAtMs: number): void {
    const { clock, stopping } = this.#parts
    const nowMs = clock.now()
    const atMs = Math.min(Math.max(dueAtMs, nowMs + this.#pauseMs), nowMs + LONGEST_PAUSE_MS)
    if (stopping.aborted || (this.#timer !== undefined && this.#timer.atMs <= atMs)) return
    this.#timer?.cancel()
    const cancel = clock.after(atMs - nowMs, () => {
      this.#timer = undefined
      void this.#release()
    })
    this.#timer = { atMs, cancel }
  }

  #release(): Promise<void> {
    const { clock, logger, stopping } = this.#parts
    this.#next ??= this.#running.then(async () => {
      const checksAll = this.#checksAll
      this.#next = undefined
      this.#checksAll = false
      const beganMs = clock.elapsed()
      try {
        const earliestMs = await this.#releaseOnce(checksAll)
        this.#pauseMs = Math.max(SHORTEST_PAUSE_MS, checksAll ? 0 : PAUSE_FACTOR * (clock.elapsed() - beganMs))
        if (Number.isFinite(earliestMs)) this.#wakeAt(bySystemClock(earliestMs))
      } catch (error) {
        if (stopping.aborted) return
        logger.debug({ error: errorMessage(error) }, 'cannot release removed content, will try again')
        this.#checksAll ||= checksAll
        this.#wakeAt(clock.now() + RETRY_MS)
      }
    })
    this.#running = this.#next
    return this.#next
  }

  /**
   * Goes through the retained content once, and releases the content that the trash no longer keeps.
   *
   * @param checksAll - whether to check content whose deadline has not passed yet, too
   * @returns the earliest deadline of the content that is still retained, or infinity if there is none
   */
  async #releaseOnce(checksAll: boolean): Promise<number> {
    const { store, clock, stopping } = this.#parts
    let earliestMs = Number.POSITIVE_INFINITY
    for await (const page of store.kept(stopping)) {
      const due: (Retention & { readonly id: string })[] = []
      for (const note of page) {
        if (checksAll || bySystemClock(note.untilMs) <= clock.now()) due.push(note)
        else earliestMs = Math.min(earliestMs, note.untilMs)
      }
      for (const batch of slicesOf(due, CONCURRENT_LOOKUPS)) earliestMs = Math.min(earliestMs, await this.#check(batch))
    }
    return earliestMs
  }

  /**
   * Compares retention notes with the trash. A note is this peer's record that it retains the content of a removed pin
   * until a deadline. If the trash has a different deadline, the note is updated. If the trash no longer keeps the
   * content, the note is deleted and the content is released.
   *
   * An outdated answer from the trash is harmless, because a queued unpin reads the trash again before it runs.
   *
   * @returns the earliest deadline of the notes that remain, or infinity if none remain
   */
  async #check(notes: readonly (Retention & { readonly id: string })[]): Promise<number> {
    const { store, lookUp, write, clock, stopping } = this.#parts
    const answers = await Promise.all(
      notes.map(async (note) => {
        const placeholder = placeholderPin(note.id)
        return { note, placeholder, ...(await lookUp(placeholder.cid, { signal: stopping })) }
      })
    )
    const changed = answers.filter(({ note, kept }) => kept?.untilMs !== note.untilMs)
    if (changed.length > 0) {
      await store.exclusive(async () => {
        const entries = await store.entries(changed.map(({ note }) => note.id))
        await write(
          changed.map(({ note: { id }, placeholder, pin, kept }, at): Update => {
            const before = entries[at]!
            const isHere = pin !== undefined && concerns(pin, selfOf(this.#parts))
            if (kept !== undefined || before.operation !== undefined)
              return { id, before, after: before, kept: kept ?? false }
            // The retained content is normally unpinned. But the CID may have been pinned again on this peer in direct
            // mode, which keeps only the root block. A pin operation is then queued, to replace the retained recursive
            // pin on the IPFS node with a direct pin.
            const operation = queuedOperation(isHere ? 'pin' : 'unpin', pin ?? placeholder, clock.now())
            const isSettled = before.held && !(isHere && pin.mode === 'direct')
            return { id, before, after: isSettled ? before : { operation, held: true }, kept: false }
          })
        )
      })
    }
    return Math.min(...answers.map(({ kept }) => kept?.untilMs ?? Number.POSITIVE_INFINITY))
  }
}
