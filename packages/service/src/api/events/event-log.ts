/**
 * The latest events in memory. All readers share them, so a slow reader costs no memory: it loses its place when the events that it has not read are
 * dropped. Used by `event-hub.ts`.
 */

import { type ClusterEvent, clusterEventCodec, type EventType, encodeJson } from '@quorate/client/api'
import { approximateBytes, RecentList, type Sized } from '../../state/recent-list.ts'

const KEPT_EVENTS = 10_000
const KEPT_BYTES = 16 * 1024 * 1024
/** Encoded events are kept for the other readers up to this size together. */
const MAX_ENCODED_CHARACTERS = 16 * 1024 * 1024

/** One event. */
export interface LoggedEvent {
  readonly type: EventType
  /** The log index of a change of the pinset. Undefined for other events. */
  readonly index: number | undefined
  /** Whether this is the last change of its index, so that a reader can continue after the index. */
  readonly isLast: boolean
  /** As JSON. */
  readonly data: string
  /** Set for the change of a hidden pin, which only mirrors get. Other readers get this event instead, or none. */
  readonly hidden?: { readonly instead: ClusterEvent | undefined } | undefined
}

/** The total size of the encoded events. */
interface Budget {
  characters: number
}

/** Encodes its event when the first reader needs it. */
class Entry implements LoggedEvent, Sized {
  readonly type: EventType
  readonly index: number | undefined
  isLast = true
  hidden: LoggedEvent['hidden']
  readonly bytes: number
  readonly #event: ClusterEvent
  readonly #budget: Budget
  #data: string | undefined

  constructor(event: ClusterEvent, index: number | undefined, budget: Budget) {
    this.type = event.type
    this.index = index
    this.bytes = approximateBytes(event)
    this.#event = event
    this.#budget = budget
  }

  get data(): string {
    if (this.#data !== undefined) return this.#data
    const data = encodeJson(clusterEventCodec.encode(this.#event))
    if (this.#budget.characters + data.length <= MAX_ENCODED_CHARACTERS) {
      this.#data = data
      this.#budget.characters += data.length
    }
    return data
  }

  drop(): void {
    this.#budget.characters -= this.#data?.length ?? 0
  }
}

export class EventLog {
  readonly #budget: Budget = { characters: 0 }
  readonly #entries: RecentList<Entry>
  /** The position of the first entry. Positions count all events since the start. */
  #first = 0
  #lastChange: Entry | undefined
  /** The log has every change of the pinset after this index. */
  #completeAfter = 0

  constructor(limit = KEPT_EVENTS) {
    this.#entries = new RecentList(limit, KEPT_BYTES)
  }

  /** The position of the next event. */
  get end(): number {
    return this.#first + this.#entries.items.length
  }

  /** The log index of the latest change of the pinset. */
  get lastIndex(): number {
    return Math.max(this.#completeAfter, this.#lastChange?.index ?? 0)
  }

  /** @param index - the log index if the event is a change of the pinset */
  push(event: ClusterEvent, index?: number, hidden?: LoggedEvent['hidden']): void {
    const entry = new Entry(event, index, this.#budget)
    entry.hidden = hidden
    if (index !== undefined) {
      if (this.#lastChange?.index === index) this.#lastChange.isLast = false
      this.#lastChange = entry
      if (event.type === 'restored') this.#completeAfter = index
    }
    const dropped = this.#entries.push(entry)
    if (dropped.length === 0) return
    this.#first += dropped.length
    const lost = dropped.findLast((old) => old.index !== undefined)?.index ?? 0
    this.#completeAfter = Math.max(this.#completeAfter, lost)
    for (const old of dropped) old.drop()
  }

  /** @returns the position after the changes up to `index`; undefined if some of the later ones are missing */
  positionAfter(index: number): number | undefined {
    // An index beyond the last one is that of a peer that is ahead of this one, or of another cluster.
    if (index < this.#completeAfter || index > this.lastIndex) return undefined
    const at = this.#entries.items.findIndex((entry) => entry.index !== undefined && entry.index > index)
    return at === -1 ? this.end : this.#first + at
  }

  /** @returns the events from a position on, at most `count`; undefined if they were dropped */
  read(position: number, count: number): readonly LoggedEvent[] | undefined {
    const at = position - this.#first
    return at < 0 ? undefined : this.#entries.items.slice(at, at + count)
  }
}
