/**
 * Publishes the changes of the pinset, and keeps the latest ones in memory, so that a reader can continue after an interruption. The state
 * publishes after each written batch. The tracker and remote readers follow.
 */

import type { PinsetChange, PinsetListener } from '@quorate/ports'
import { approximateBytes, RecentList, type Sized } from './recent-list.ts'

/** Limits of the changes that are kept in memory. One of an ordinary pin has 500 to 1,000 bytes. */
const REMEMBERED_CHANGES = 10_000
const REMEMBERED_BYTES = 16 * 1024 * 1024

interface LoggedChange extends Sized {
  readonly change: PinsetChange
  readonly index: number
}

export class ChangeFeed {
  readonly #listeners = new Set<PinsetListener>()
  /** In the order of the log. */
  readonly #recent: RecentList<LoggedChange>
  /** `#recent` contains every change after this log index. */
  #completeAfter: number

  /** @param appliedIndex - the index of the state when it was opened. Earlier changes are not available */
  constructor(appliedIndex: number, limit = REMEMBERED_CHANGES) {
    this.#completeAfter = appliedIndex
    this.#recent = new RecentList(limit, REMEMBERED_BYTES)
  }

  publish(change: PinsetChange, index: number): void {
    if (change.type === 'restored') {
      this.#recent.clear()
      this.#completeAfter = index
    } else {
      const dropped = this.#recent.push({ change, index, bytes: approximateBytes(change) })
      this.#completeAfter = dropped.at(-1)?.index ?? this.#completeAfter
    }
    for (const listener of this.#listeners) listener(change, index)
  }

  /**
   * Calls `listener` with each change from now on, or after the log index `after`. If some of these changes are no longer in memory, the first
   * call is `restored`.
   *
   * @returns stops the calls
   */
  follow(listener: PinsetListener, after?: number): () => void {
    if (after !== undefined) {
      if (after < this.#completeAfter) listener({ type: 'restored' }, this.#completeAfter)
      const seen = Math.max(after, this.#completeAfter)
      for (const { change, index } of this.#recent.items) if (index > seen) listener(change, index)
    }
    this.#listeners.add(listener)
    return () => void this.#listeners.delete(listener)
  }
}
