/**
 * The pins for which callers wait. `add` asks each peer for its copy, and gets the answer when the copy is there. To ask again and again would cost more
 * than the copy of a small file. Called by `tracker.ts`.
 */

import type { AbortOptions } from '@quorate/base'
import type { TrackerClock } from '../../node/clock.ts'
import type { Update } from './operation-store.ts'

/** A caller that got no copy by then asks again. */
const LONGEST_WAIT_MS = 1_000
/** Others get their answer at once, and ask again. They must leave room for other calls between two peers. */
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
   * Reads a status with `read`. If it says that the pin still has to be made, reads it again when the pin is made or has failed.
   *
   * @param read - its argument is true if the pin was made at this moment
   * @param isOpen - whether the pin still has to be made
   */
  async read<S>(
    id: string,
    read: (isMade: boolean) => Promise<S>,
    isOpen: (status: S) => boolean,
    options: AbortOptions
  ): Promise<S> {
    if (this.#count >= MAX_WAITS) return await read(false)
    // Begins before the status is read, so that no change is missed in between.
    const { promise, resolve } = Promise.withResolvers<boolean>()
    const cancelTimer = this.#clock.after(LONGEST_WAIT_MS, () => resolve(false))
    options.signal?.addEventListener('abort', () => resolve(false), { once: true })
    const waits = this.#waits.get(id) ?? new Set()
    this.#waits.set(id, waits.add(resolve))
    this.#count++
    try {
      const status = await read(false)
      return isOpen(status) ? await read(await promise) : status
    } finally {
      cancelTimer()
      this.#count--
      waits.delete(resolve)
      if (waits.size === 0) this.#waits.delete(id)
    }
  }

  /** Receives what was written to the queue of operations. */
  written(updates: readonly Update[]): void {
    if (this.isEmpty) return
    for (const { id, after } of updates) {
      if (after.operation?.phase === 'queued') continue
      for (const end of this.#waits.get(id) ?? []) end(after.operation === undefined && after.held)
    }
  }
}
