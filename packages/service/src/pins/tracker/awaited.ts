/**
 * Lets a status request wait until this peer has finished pinning a CID (long polling). The `add` command sends such a
 * request to each peer. Without long polling, it would have to ask repeatedly, and for a small file those requests
 * would cost more than copying the file. Used by `tracker.ts`.
 */

import type { AbortOptions } from '@quorate/base'
import type { TrackerClock } from '../../node/clock.ts'
import type { Update } from './operation-store.ts'

/**
 * Longest time that a request waits. If the pin is not complete by then, the requester gets the current status and asks
 * again.
 */
const LONGEST_WAIT_MS = 1_000
/**
 * Maximum number of status requests that wait for a pin at the same time. Without a limit, they could use up the
 * concurrent calls that one peer may make to another. Further requests are answered immediately, and have to be
 * repeated.
 */
const MAX_WAITS = 64

export class AwaitedPins {
  readonly #clock: TrackerClock
  readonly #waits = new Map<string, Set<(isMade: boolean) => void>>()
  #count = 0

  constructor(clock: TrackerClock) {
    this.#clock = clock
  }

  get isEmpty(): boolean {
    return this.#count === 0
  }

  has(id: string): boolean {
    return this.#waits.has(id)
  }

  /**
   * Reads the status of a pin. If the pin is still pending, waits until it completes or fails, or until
   * `LONGEST_WAIT_MS` has passed, and then reads the status again.
   *
   * @param read - reads the status. Its argument is true if the pin has just completed
   * @param isOpen - returns true if a status means that the pin is still pending
   */
  async read<S>(
    id: string,
    read: (isMade: boolean) => Promise<S>,
    isOpen: (status: S) => boolean,
    options: AbortOptions
  ): Promise<S> {
    if (this.#count >= MAX_WAITS) return await read(false)
    // Start listening before the status is read, so that no change is missed in between.
    const { promise: isMade, resolve } = Promise.withResolvers<boolean>()
    const giveUp = (): void => resolve(false)
    const cancelTimer = this.#clock.after(LONGEST_WAIT_MS, giveUp)
    const waits = this.#waits.getOrInsertComputed(id, () => new Set()).add(resolve)
    options.signal?.addEventListener('abort', giveUp)
    this.#count++
    try {
      const status = await read(false)
      return isOpen(status) ? await read(await isMade) : status
    } finally {
      cancelTimer()
      options.signal?.removeEventListener('abort', giveUp)
      this.#count--
      if (waits.delete(resolve) && waits.size === 0) this.#waits.delete(id)
    }
  }

  /** Wakes the requests whose pins have completed or failed. Must be called after each write to the operation store. */
  written(updates: readonly Update[]): void {
    if (this.isEmpty) return
    for (const { id, after } of updates) {
      if (after.operation?.phase === 'queued') continue
      for (const end of this.#waits.get(id) ?? []) end(after.operation === undefined && after.held)
    }
  }
}
