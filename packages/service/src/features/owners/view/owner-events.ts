/**
 * Streams the events of one owner: the changes of its pins, and the status of this peer's copy of each changed pin
 * until that copy is complete.
 *
 * The status is polled instead of taken from the tracker's events, because the tracker emits no event for content that
 * another claimant has already pinned.
 */

import { Backoff, BoundedMap, each } from '@quorate/base'
import { ApiError, type CidString, type ClusterEvent, type EventsQuery, type EventType } from '@quorate/client/api'
import type { OwnedChange, PinsApi, SentEvent } from '@quorate/ports'
import { eventOf, SILENCE_MS, sent } from '../../../api/events/sent-event.ts'
import { Arrivals } from '../arrivals.ts'
import type { OwnerViewComponents } from './components.ts'
import { withHolders } from './view-status.ts'

/**
 * Maximum number of event streams of all owners together. The operators' streams are counted separately, and
 * `MAX_READERS_OF_ONE` stops a single owner from using them all.
 */
const MAX_READERS = 256
const MAX_READERS_OF_ONE = 16
/** Maximum number of incomplete copies whose status is polled for one stream. */
const MAX_WATCHED = 256
const CONCURRENT_COPIES = 16
const LONGEST_POLL_MS = 5_000
const OF_OPERATORS: readonly EventType[] = ['member', 'leader', 'alert', 'stats']

export class OwnerEvents {
  readonly #parts: OwnerViewComponents
  /** The name of the owner of each open stream. An owner appears once for each of its streams. */
  readonly #readers: string[] = []

  constructor(components: OwnerViewComponents) {
    this.#parts = components
  }

  async *follow(owner: string, query: EventsQuery, signal: AbortSignal): AsyncGenerator<readonly SentEvent[]> {
    // Refuse event types that owners never receive, because the caller would wait for them forever.
    const refused = OF_OPERATORS.find((type) => query.types?.has(type))
    if (refused !== undefined)
      throw new ApiError('forbidden', `events of the type ${refused} are for the operators, not for the owner ${owner}`)
    if (this.#readers.filter((other) => other === owner).length >= MAX_READERS_OF_ONE)
      throw new ApiError(
        'too-many-streams',
        `this peer already sends ${MAX_READERS_OF_ONE} streams of events to ${owner}`
      )
    if (this.#readers.length >= MAX_READERS)
      throw new ApiError('too-many-streams', `this peer already sends ${MAX_READERS} streams of events to owners`)
    using changes = new Arrivals((ended) => this.#parts.peer.ownerClaims.changes(owner, query.after, ended), signal)
    this.#readers.push(owner)
    try {
      yield* this.#read(owner, query, changes, signal)
    } finally {
      this.#readers.splice(this.#readers.indexOf(owner), 1)
    }
  }

  async *#read(
    owner: string,
    { types }: EventsQuery,
    changes: Arrivals<OwnedChange>,
    signal: AbortSignal
  ): AsyncGenerator<readonly SentEvent[]> {
    const { peer } = this.#parts
    const isWanted = (type: EventType): boolean => types === undefined || types.has(type) || type === 'restored'
    const state = async (): Promise<SentEvent[]> => {
      if (!isWanted('state')) return []
      const { pins } = await peer.owners.get(owner, { signal })
      return [sent({ type: 'state', pins, leader: undefined, members: [], alerts: [] }, undefined)]
    }
    const copies = new CopyWatch(peer.ofOwner(owner).pins, peer.id)
    // The first batch signals that the subscription is active. Send the state only after it, so that no later change is
    // missed.
    let batch = await changes.next(SILENCE_MS)
    yield await state()
    while (batch !== undefined && !signal.aborted) {
      const events = this.#eventsOf(batch).filter(({ type }) => isWanted(type))
      if (events.some(({ type }) => type === 'restored')) events.push(...(await state()))
      if (events.length > 0) yield events
      const changed = isWanted('copy') ? await copies.look(batch, signal) : []
      if (changed.length > 0 || events.length === 0) yield changed.map((event) => sent(event, undefined))
      batch = await changes.next(copies.pauseMs())
    }
  }

  #eventsOf(batch: readonly OwnedChange[]): SentEvent[] {
    return batch.map(({ change, index }, at) => {
      const shown = change.type === 'pin' ? { ...change, pin: withHolders(change.pin, this.#parts.members) } : change
      return sent(eventOf(shown), batch[at + 1]?.index === index ? undefined : index)
    })
  }
}

/** Polls the status of changed pins, with increasing pauses, until this peer's copies are complete. */
class CopyWatch {
  readonly #pins: Pick<PinsApi, 'status'>
  readonly #peer: string
  /** For each watched CID, the status and error that were last sent to the caller. */
  readonly #known = new BoundedMap<CidString, string>(MAX_WATCHED)
  readonly #backoff = new Backoff(50, LONGEST_POLL_MS)
  #dueMs = 0

  constructor(pins: Pick<PinsApi, 'status'>, peer: string) {
    this.#pins = pins
    this.#peer = peer
  }

  pauseMs(): number {
    return this.#known.size === 0 ? SILENCE_MS : Math.max(0, this.#dueMs - performance.now())
  }

  async look(batch: readonly OwnedChange[], signal: AbortSignal): Promise<ClusterEvent[]> {
    const cids = new Set(batch.flatMap(({ change }) => (change.type === 'pin' ? [change.pin.cid] : [])))
    if (cids.size > 0) this.#backoff.reset()
    if (performance.now() >= this.#dueMs) {
      for (const cid of this.#known.keys()) cids.add(cid)
      this.#dueMs = Number.POSITIVE_INFINITY
    }
    const events: ClusterEvent[] = []
    await each(cids, CONCURRENT_COPIES, async (cid) => {
      const { name, peerMap } = await this.#pins.status(cid, { local: true }, { signal })
      const { status = 'remote', error = '' } = peerMap[this.#peer] ?? {}
      const hasCopy = status !== 'remote' && status !== 'unpinned'
      if (hasCopy && this.#known.get(cid) !== status + error)
        events.push({ type: 'copy', cid, name, peer: this.#peer, status, error })
      if (hasCopy && status !== 'pinned') this.#known.set(cid, status + error)
      else this.#known.delete(cid)
    })
    this.#dueMs = Math.min(this.#dueMs, performance.now() + this.#backoff.next())
    return events
  }
}
