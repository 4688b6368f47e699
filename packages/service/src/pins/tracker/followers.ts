/** Tells listeners when the status of a copy on this peer changes. Used by `tracker.ts`. */

import type { PinInfo } from '@quorate/client/api'
import type { TrackerClock } from '../../node/clock.ts'
import type { Update } from './operation-store.ts'
import { statusOf } from './status.ts'

/** A notification that this peer's copy of a pin has a new status. */
export interface CopyChange extends Pick<PinInfo, 'cid' | 'name' | 'status' | 'error'> {
  /** Set if the tracker does not know whose pin the copy belonged to (see `placeholderPin`). */
  readonly isUnknown?: true
}

export class Followers {
  readonly #followers = new Set<(copy: CopyChange) => void>()
  readonly #clock: TrackerClock

  constructor(clock: TrackerClock) {
    this.#clock = clock
  }

  add(listener: (copy: CopyChange) => void): () => void {
    this.#followers.add(listener)
    return () => void this.#followers.delete(listener)
  }

  written(updates: readonly Update[]): void {
    if (this.#followers.size === 0) return
    for (const { before, after, leased } of updates) {
      const pin = (after.operation ?? before.operation)?.pin ?? leased
      if (pin === undefined) continue
      const { cid, name } = pin
      const known = { cid, name, ...(pin.timestampMs === 0 && { isUnknown: true as const }) }
      const copy: CopyChange =
        after.operation === undefined
          ? { ...known, status: after.held ? 'pinned' : 'unpinned', error: '' }
          : { ...known, status: statusOf(after.operation, false, this.#clock.now()), error: after.operation.error }
      for (const follower of this.#followers) follower(copy)
    }
  }
}
