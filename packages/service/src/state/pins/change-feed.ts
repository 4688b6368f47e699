/**
 * Delivers the changes of the pinset to listeners, such as the pin tracker and readers on other peers. The state
 * publishes the changes of each batch after writing it. The latest changes stay in memory, so that a reader can resume
 * after an interruption.
 */

import type { PinsetChange, PinsetListener } from '@quorate/ports'
import { approximateBytes, RecentList, type Sized } from './recent-list.ts'

/**
 * Limits on the number and total size of the changes kept in memory. A change of an ordinary pin takes 500 to 1,000
 * bytes.
 */
const REMEMBERED_CHANGES = 10_000
const REMEMBERED_BYTES = 16 * 1024 * 1024

interface LoggedChange extends Sized {
  readonly change: PinsetChange
  readonly index: number
}

export class ChangeFeed {
  readonly #listeners = new Set<PinsetListener>()
  /** The latest changes, in log order. */
  readonly #recent: RecentList<LoggedChange>
  /** `#recent` contains every change after this log index. */
  #completeAfter: number

  /**
   * @param appliedIndex - the applied log index when the state was opened. Changes up to this index cannot be replayed
   */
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
   * Calls `listener` with each future change. If `after` is given, first replays the changes after that log index. If
   * some of those changes have been dropped from memory, the listener first gets a `restored` change, which means that
   * it must read the whole pinset again.
   *
   * @returns a function that unsubscribes the listener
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
