/**
 * Keeps the latest events in memory. All readers share them, so a slow reader uses no additional memory. If events are
 * dropped before a reader has read them, that reader misses them. Used by `event-hub.ts`.
 */

import { type ClusterEvent, clusterEventCodec, type EventType, encodeJson } from '@quorate/client/api'
import { approximateBytes, RecentList, type Sized } from '../../state/pins/recent-list.ts'

const KEPT_EVENTS = 10_000
const KEPT_BYTES = 16 * 1024 * 1024
/** Maximum total size of the cached JSON of events. The cache lets readers share one encoding of each event. */
const MAX_ENCODED_CHARACTERS = 16 * 1024 * 1024

export interface LoggedEvent {
  readonly type: EventType
  /** The Raft log index, if the event is a change of the pinset. Undefined for other events. */
  readonly index: number | undefined
  /**
   * Whether this is the last change with its log index. A reader can resume from an index only after it has received
   * this change.
   */
  readonly isLast: boolean
  readonly event: ClusterEvent
  /** The event, encoded as JSON. */
  readonly data: string
  /**
   * Set if the event concerns a hidden pin, which is a replaced pin that the API does not list. Only mirrors get such
   * an event. Other readers get the event `instead`, or nothing if that is undefined.
   */
  readonly hidden?: { readonly instead: ClusterEvent | undefined } | undefined
}

/** The total size of the cached JSON of all events. */
interface Budget {
  characters: number
}

/** An event in the log. It is encoded as JSON when the first reader needs it. */
class Entry implements LoggedEvent, Sized {
  readonly type: EventType
  readonly index: number | undefined
  isLast = true
  hidden: LoggedEvent['hidden']
  readonly bytes: number
  readonly event: ClusterEvent
  readonly #budget: Budget
  #data: string | undefined

  constructor(event: ClusterEvent, index: number | undefined, budget: Budget) {
    this.type = event.type
    this.index = index
    this.bytes = approximateBytes(event)
    this.event = event
    this.#budget = budget
  }

  get data(): string {
    if (this.#data !== undefined) return this.#data
    const data = encodeJson(clusterEventCodec.encode(this.event))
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
  /**
   * The position of the oldest entry that is still kept. Positions number all events since this log was created,
   * including dropped ones.
   */
  #first = 0
  #lastChange: Entry | undefined
  /** This event log contains every change of the pinset after this Raft log index. */
  #completeAfter = 0

  constructor(limit = KEPT_EVENTS) {
    this.#entries = new RecentList(limit, KEPT_BYTES)
  }

  /** The position that the next event will get. */
  get end(): number {
    return this.#first + this.#entries.items.length
  }

  /** The log index of the latest change of the pinset. */
  get lastIndex(): number {
    return Math.max(this.#completeAfter, this.#lastChange?.index ?? 0)
  }

  /** Appends an event. @param index - the Raft log index, if the event is a change of the pinset */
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

  /**
   * Returns the position from which a reader resumes if it has seen all changes up to the Raft log index `index`.
   * Returns undefined if some later changes are not available.
   */
  positionAfter(index: number): number | undefined {
    // An index beyond the latest one comes from a peer that is ahead of this peer, or from another cluster.
    if (index < this.#completeAfter || index > this.lastIndex) return undefined
    const at = this.#entries.items.findIndex((entry) => entry.index !== undefined && entry.index > index)
    return at === -1 ? this.end : this.#first + at
  }

  /**
   * Returns up to `count` events, starting at `position`. Returns undefined if the event at that position was dropped.
   */
  read(position: number, count: number): readonly LoggedEvent[] | undefined {
    const at = position - this.#first
    return at < 0 ? undefined : this.#entries.items.slice(at, at + count)
  }
}
