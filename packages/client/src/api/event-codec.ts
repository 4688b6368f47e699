/**
 * The events of a cluster, as `GET /events` sends them (server-sent events of the HTML standard). The data of each event is one line of JSON, which
 * repeats the type.
 *
 * @see https://html.spec.whatwg.org/multipage/server-sent-events.html
 */

import { alertCodec, type DiskUse } from './health-codec.ts'
import { type Codec, readObject } from './json.ts'
import { pinCodec } from './pin-codec.ts'
import {
  boolean,
  type Field,
  givenTime,
  integer,
  list,
  map,
  named,
  number,
  object,
  omitEmpty,
  oneOf,
  optional,
  orUndefined,
  peerId,
  type Shape,
  text,
  unlessBlank
} from './shape.ts'
import { trackerStatuses } from './status.ts'
import type { StatusCounts, StoringCopies } from './types.ts'

export const eventTypes = ['state', 'restored', 'pin', 'unpin', 'copy', 'member', 'leader', 'alert', 'stats'] as const
export type EventType = (typeof eventTypes)[number]

const eventMember = {
  id: peerId,
  peername: text,
  role: oneOf(['server', 'client']),
  status: oneOf(['alive', 'left', 'failed', 'removed']),
  datacenter: text,
  /** Its pins move to other peers. */
  draining: boolean,
  /** Set for a client that only stores. */
  storing: optional(oneOf<StoringCopies>(['counted', 'uncounted']))
}
/** A member of the cluster. `removed`: it is not a member any more. */
export interface EventMember extends Shape<typeof eventMember> {}
const memberCodec: Codec<EventMember> = object('event.member', eventMember)

const stateEvent = {
  type: oneOf(['state']),
  /** The number of pins. */
  pins: integer,
  leader: unlessBlank(peerId),
  members: list(memberCodec),
  /** The newest first. */
  alerts: list(alertCodec)
}
/** The first event of each stream. Later events say what changes. */
export interface StateEvent extends Shape<typeof stateEvent> {}

const copies = map(integer) as Field<StatusCounts>
const disk: Codec<Omit<DiskUse, 'peer'>> = object('event.peers.disk', { usedBytes: integer, totalBytes: integer })
/** A rounded number. JSON has no integers for averages. */
const average: Field<number> = { ...number, encode: (value) => Math.round(value * 100) / 100 }
const latency: Field<number | undefined> = {
  ...orUndefined(average),
  decode: (json, at) => (json === undefined || json === null ? undefined : average.decode(json, at))
}

const peerStats = {
  id: peerId,
  peername: text,
  /** Why the peer does not answer. Otherwise empty. */
  error: omitEmpty(text),
  /** The number of copies of this peer in each state. */
  copies,
  /** The number of committed log entries that the peer has not applied yet. Undefined for clients, and if it is unknown. */
  lagEntries: orUndefined(integer),
  /** Undefined if the peer has not reported it. */
  disk: orUndefined(disk)
}
/** One peer in a {@link StatsEvent}. */
export interface PeerStats extends Shape<typeof peerStats> {}
const peerStatsCodec: Codec<PeerStats> = object('event.peers', peerStats)

const statsEvent = {
  type: oneOf(['stats']),
  timeMs: named('time', givenTime),
  pins: integer,
  /** Since the previous event. */
  pinsPerSecond: average,
  unpinsPerSecond: average,
  /** The average time from the proposal of a change until the leader has applied it. Undefined if there was no change since the previous event. */
  commitLatencyMs: latency,
  /** The sum over all peers that answer. */
  copies,
  peers: list(peerStatsCodec)
}
/** Sent every two seconds. */
export interface StatsEvent extends Shape<typeof statsEvent> {}

/** The fields of the other events, by their type. */
const changes = {
  /** Changes of the pinset are missing before this event: read the pins again. */
  restored: {},
  /** A new or changed pin. */
  pin: { pin: pinCodec },
  unpin: { cid: text, name: text },
  /** The copy on the peer that sends the events has another status. */
  copy: { cid: text, name: text, peer: peerId, status: oneOf(trackerStatuses), error: omitEmpty(text) },
  member: { member: memberCodec },
  leader: { leader: unlessBlank(peerId) },
  alert: { raised: boolean, alert: alertCodec }
}
type Changes = typeof changes

export type ClusterEvent =
  | StateEvent
  | { [T in keyof Changes]: Shape<{ type: Field<T> } & Changes[T]> }[keyof Changes]
  | StatsEvent

/** An event with its position in the stream. */
export interface ReceivedEvent {
  readonly event: ClusterEvent
  /** A stream that begins after this log index continues here. Undefined if it would repeat or miss events. */
  readonly index: number | undefined
}

const type = oneOf(eventTypes)
const fieldsByType = { state: stateEvent, ...changes, stats: statsEvent }
const codecs = Object.fromEntries(
  eventTypes.map((name) => [name, object('event', { type, ...fieldsByType[name] }) as Codec<unknown>])
) as Readonly<Record<EventType, Codec<ClusterEvent>>>

export const clusterEventCodec: Codec<ClusterEvent> = {
  encode: (event) => codecs[event.type].encode(event),
  decode: (json) => codecs[type.decode(readObject(json, 'event').type, 'event.type')].decode(json),
  schema: { anyOf: eventTypes.map((name) => ({ title: name, ...codecs[name].schema })) }
}
