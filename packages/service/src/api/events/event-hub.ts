/**
 * Streams the events of the cluster to many readers: changes of the pinset, of this peer's copies, of the members, of
 * the leader and of the alerts, as well as statistics. `api/rest/routes/events.ts` sends the events to callers. On a
 * client, the changes of the pinset come from `client-role/follow-pins.ts`.
 *
 * All readers share one `EventLog` in memory. A reader that falls behind that log gets a `restored` event, which means
 * that it has missed events, and continues with the newest ones. While there are no readers, nothing runs.
 */

import { Wakeup } from '@quorate/base'
import { ApiError, type ClusterEvent, type EventsQuery, isPrivate } from '@quorate/client/api'
import { isShownCid } from '@quorate/http'
import type { ClusterEvents, FollowedEvents, FollowPins, SentEvent } from '@quorate/ports'
import { isOwnersContent, withoutCids } from '@quorate/rules'
import type { LocalPinTracker } from '../../pins/tracker/tracker.ts'
import { type ChangeCounts, ClusterWatch, type ClusterWatchComponents } from './cluster-watch.ts'
import { EventLog } from './event-log.ts'
import { eventOf, listedEventOf, SILENCE_MS, sent } from './sent-event.ts'

/** Maximum number of concurrent readers. Each reader's connection takes a file descriptor. */
const MAX_READERS = 256
/** Events that occur within this time are sent together. */
const COLLECT_MS = 20
/** Approximate maximum size of a block, which is a group of events that is sent to a reader at once. */
const BLOCK_CHARACTERS = 64 * 1024
const BLOCK_EVENTS = 1_000

/** Streams the events of one owner's pins, as `ClusterEvents.follow` does for the operators. */
export type OwnerEvents = (
  owner: string,
  query: EventsQuery,
  signal: AbortSignal
) => AsyncIterable<readonly SentEvent[]>

export interface EventHubComponents extends ClusterWatchComponents {
  readonly ownerEvents: OwnerEvents
  readonly tracker: Pick<LocalPinTracker, 'follow'>
  /**
   * Subscribes a listener to the changes of the whole pinset. If a log index is given, it first replays the changes
   * after that index, as far as they are still known. Resolves once the subscription is active.
   *
   * @returns a function that unsubscribes the listener
   */
  readonly followPins: FollowPins
}

/** The event log and the watch that fills it. They exist only while there are readers. */
interface Source {
  readonly log: EventLog
  readonly watch: ClusterWatch
  stop(): void
}

/** Whether an event is about private content of an owner, or about a copy that may be such content. */
function isForAdmins(event: ClusterEvent): boolean {
  if (event.type === 'pin') return isOwnersContent(event.pin)
  return (event.type === 'unpin' || event.type === 'copy') && ('isUnknown' in event || isOwnersContent(event))
}

export class EventHub implements ClusterEvents {
  readonly #parts: EventHubComponents
  readonly #id: string
  readonly #readers = new Set<EventsQuery>()
  readonly #waiting = new Set<Wakeup>()
  #source: Promise<Source> | undefined
  #wake: NodeJS.Timeout | undefined

  /** @param id - the ID of this peer */
  constructor(components: EventHubComponents, id: string) {
    this.#parts = components
    this.#id = id
  }

  async *follow(query: FollowedEvents, signal: AbortSignal, owner?: string): AsyncGenerator<readonly SentEvent[]> {
    if (owner !== undefined) return yield* this.#parts.ownerEvents(owner, query, signal)
    if (this.#readers.size >= MAX_READERS)
      throw new ApiError('too-many-streams', `this peer already sends events to ${MAX_READERS} clients`)
    // The query is copied, because two readers may pass the same object and each needs its own entry in the set.
    const reader = { ...query }
    this.#readers.add(reader)
    try {
      this.#source ??= this.#begin(query.after)
      const { log, watch } = await this.#source
      yield* this.#read(log, watch, query, signal)
    } finally {
      this.#readers.delete(reader)
      if (this.#readers.size === 0) this.#end()
    }
  }

  async *#read(
    log: EventLog,
    watch: ClusterWatch,
    { types, after, withHidden, isBelowAdmin, onlyPublic }: FollowedEvents,
    signal: AbortSignal
  ): AsyncGenerator<readonly SentEvent[]> {
    const isWanted = ({ type }: Pick<SentEvent, 'type'>): boolean =>
      types === undefined || types.has(type) || type === 'restored'
    const found = after === undefined ? log.end : log.positionAfter(after)
    let position = found ?? log.end
    const dataOf = ({ type, data }: Pick<SentEvent, 'type' | 'data'>): string =>
      isBelowAdmin === true && (type === 'state' || type === 'alert') ? withoutCids(data) : data
    const begin = (missed: boolean, index: number | undefined): SentEvent[] =>
      [...(missed ? [sent({ type: 'restored' }, index)] : []), sent(watch.state(), index)]
        .filter(isWanted)
        .map((event) => ({ ...event, data: dataOf(event) }))
    yield begin(found === undefined, position === log.end ? log.lastIndex : undefined)
    while (!signal.aborted) {
      const events = log.read(position, BLOCK_EVENTS)
      if (events === undefined) {
        position = log.end
        yield begin(true, log.lastIndex)
        continue
      }
      const block: SentEvent[] = []
      let characters = 0
      for (const logged of events) {
        if (characters >= BLOCK_CHARACTERS) break
        position++
        const { hidden, index, isLast } = logged
        let event = hidden === undefined || withHidden === true ? logged.event : hidden.instead
        if (event === undefined || !isWanted(event) || (isBelowAdmin === true && isForAdmins(event))) continue
        if (onlyPublic === true && event.type === 'pin' && isPrivate(event.pin)) continue
        // The public pin of an owner has no name, and its successor may be private.
        if (isBelowAdmin === true && event.type === 'unpin' && event.name === '' && event.successor !== undefined) {
          const { successor, ...alone } = event
          if (!(await isShownCid(this.#parts.peer.pins, successor, { signal }))) event = alone
        }
        const data = dataOf(event === logged.event ? logged : sent(event, index))
        characters += data.length
        block.push({ type: event.type, data, index: isLast ? index : undefined })
      }
      if (block.length > 0) yield block
      else if (events.length === 0 && !(await this.#changed(signal))) yield []
    }
  }

  /**
   * Waits for new events. Resolves with true if there are new events or the signal aborts, and with false after
   * `SILENCE_MS` without events.
   */
  async #changed(signal: AbortSignal): Promise<boolean> {
    const wakeup = new Wakeup()
    this.#waiting.add(wakeup)
    const isWoken = await wakeup.wait(SILENCE_MS, signal)
    this.#waiting.delete(wakeup)
    return isWoken || signal.aborted
  }

  async #begin(after: number | undefined): Promise<Source> {
    const log = new EventLog()
    const changes: ChangeCounts = { pins: 0, unpins: 0 }
    const publish = (...logged: Parameters<EventLog['push']>): void => {
      log.push(...logged)
      if (this.#waiting.size === 0) return
      this.#wake ??= setTimeout(() => {
        this.#wake = undefined
        for (const wakeup of this.#waiting) wakeup.wake()
      }, COLLECT_MS)
    }
    const running = new AbortController()
    const { signal } = running
    try {
      const watch = new ClusterWatch(this.#parts, publish, changes)
      const unfollow = await this.#parts.followPins((change, index) => {
        const event = eventOf(change)
        const isHidden = change.type !== 'restored' && change.hidden !== undefined
        const listed = isHidden ? listedEventOf(change) : event
        if (listed?.type === 'pin') changes.pins++
        else if (listed?.type === 'unpin') changes.unpins++
        publish(event, index, isHidden ? { instead: listed } : undefined)
      }, after)
      signal.addEventListener('abort', unfollow)
      const unfollowCopies = this.#parts.tracker.follow((copy) => publish({ type: 'copy', peer: this.#id, ...copy }))
      signal.addEventListener('abort', unfollowCopies)
      await watch.start(signal)
      const isMeasured = (): boolean =>
        [...this.#readers].some(({ types }) => types === undefined || types.has('stats'))
      void watch.run(signal, isMeasured)
      return { log, watch, stop: () => running.abort() }
    } catch (error) {
      running.abort()
      this.#source = undefined
      throw error
    }
  }

  #end(): void {
    const source = this.#source
    this.#source = undefined
    clearTimeout(this.#wake)
    this.#wake = undefined
    source?.then(
      ({ stop }) => stop(),
      () => undefined
    )
  }
}
