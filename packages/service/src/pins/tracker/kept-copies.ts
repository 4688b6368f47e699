/**
 * Releases the content of removed pins that this peer has kept because of `cluster.keep_removed`. Owned by `tracker.ts`.
 *
 * `runner.ts` ends the unpin of such content without calling the IPFS node, and leaves a note with the time. So the content stays pinned there, but is
 * neither a copy nor a pending operation. When the time has come, or the trash has lost the entry, this queues the unpin again.
 */

import { errorMessage, type Logger } from '@quorate/base'
import type { PeerIdString } from '@quorate/client/api'
import { clusterClock, type KeptLookUp, type Retention } from '@quorate/ports'
import type { TrackerClock } from '../../node/clock.ts'
import { concerns } from './decide.ts'
import { queuedOperation } from './operation.ts'
import type { OperationStore, Update } from './operation-store.ts'
import { placeholderPin } from './reconcile.ts'

/** On a client, each is a call to a server. */
const CONCURRENT_LOOKUPS = 32
/** Each release reads all notes, so the pause after it is this many times its duration, and at least `SHORTEST_PAUSE_MS`. */
const PAUSE_FACTOR = 20
const SHORTEST_PAUSE_MS = 1000
/** Limits a wait, because the system clock may be set meanwhile. */
const LONGEST_PAUSE_MS = 10 * 60_000
const RETRY_MS = 10_000

export interface KeptCopiesComponents {
  readonly peerId: PeerIdString
  readonly store: OperationStore
  readonly lookUp: KeptLookUp
  /** Writes updates, and starts their operations. Called within `OperationStore.exclusive`. */
  readonly write: (updates: readonly Update[]) => Promise<void>
  readonly clock: TrackerClock
  readonly logger: Logger
  readonly stopping: AbortSignal
}

/** A deadline only decides when the trash is asked again. The answer decides whether the content is released. */
const bySystemClock = (deadlineMs: number): number => deadlineMs - clusterClock.offsetMs()

export class KeptCopies {
  readonly #parts: KeptCopiesComponents
  #running: Promise<void> = Promise.resolve()
  /** The release that begins after the running one. All callers share it. */
  #next: Promise<void> | undefined
  /** Whether the next release also asks about content whose time has not come. */
  #checksAll = false
  #timer: { readonly atMs: number; readonly cancel: () => void } | undefined
  #pauseMs = SHORTEST_PAUSE_MS

  constructor(components: KeptCopiesComponents) {
    this.#parts = components
  }

  /** Must be called with all updates of the store. */
  written(updates: readonly Update[]): void {
    for (const { kept } of updates) if (kept) this.#wakeAt(bySystemClock(kept.untilMs))
  }

  /** Queues the unpins of all content that the trash does not keep. Never rejects: a failure is retried. */
  releaseAll(): Promise<void> {
    this.#checksAll = true
    return this.#release()
  }

  /** Call it after `stopping` has aborted. */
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

  /** @returns when the time of the next content comes */
  async #releaseOnce(checksAll: boolean): Promise<number> {
    const { store, clock, stopping } = this.#parts
    let earliestMs = Number.POSITIVE_INFINITY
    for await (const page of store.kept(stopping)) {
      const due: (Retention & { readonly id: string })[] = []
      for (const note of page) {
        if (checksAll || bySystemClock(note.untilMs) <= clock.now()) due.push(note)
        else earliestMs = Math.min(earliestMs, note.untilMs)
      }
      for (let at = 0; at < due.length; at += CONCURRENT_LOOKUPS)
        earliestMs = Math.min(earliestMs, await this.#check(due.slice(at, at + CONCURRENT_LOOKUPS)))
    }
    return earliestMs
  }

  /** An outdated answer does no harm, because each operation asks again. @returns as `#releaseOnce` */
  async #check(notes: readonly (Retention & { readonly id: string })[]): Promise<number> {
    const { peerId, store, lookUp, write, clock, stopping } = this.#parts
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
            const isHere = pin !== undefined && concerns(pin, peerId)
            if (kept !== undefined || before.operation !== undefined)
              return { id, before, after: before, kept: kept ?? false }
            // The pin replaces the recursive one of the IPFS node, if it is direct.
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
