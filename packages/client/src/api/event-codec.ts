/**
 * The cluster events that `GET /events` sends as server-sent events. The data of each event is one line of JSON, which
 * also contains the event's type.
 *
 * @see https://html.spec.whatwg.org/multipage/server-sent-events.html
 */

import { alertCodec, type DiskUse } from './health-codec.ts'
import { type Codec, readObject } from './json.ts'
import { pinCodec } from './pin-codec.ts'
import * as s from './shape.ts'
import { trackerStatuses } from './status.ts'
import type { StatusCounts, StoringCopies } from './types.ts'

export const eventTypes = ['state', 'restored', 'pin', 'unpin', 'copy', 'member', 'leader', 'alert', 'stats'] as const
export type EventType = (typeof eventTypes)[number]

const eventMember = {
  id: s.peerId,
  peername: s.text,
  role: s.oneOf(['server', 'client']),
  status: s.oneOf(['alive', 'left', 'failed', 'removed']),
  datacenter: s.text,
  /** Whether the member's pins are being moved to other peers. */
  draining: s.boolean,
  /** Set only for a storing member. It says whether the member's copies count towards a pin's minimum. */
  storing: s.optional(s.oneOf<StoringCopies>(['counted', 'uncounted']))
}
/** A member of the cluster. The status `removed` means that the peer has been removed from the cluster. */
export interface EventMember extends s.Shape<typeof eventMember> {}
const memberCodec: Codec<EventMember> = s.object('event.member', eventMember)

const stateEvent = {
  type: s.oneOf(['state']),
  /** The number of pins. */
  pins: s.integer,
  leader: s.unlessBlank(s.peerId),
  members: s.list(memberCodec),
  /** The active alerts, newest first. */
  alerts: s.list(alertCodec),
  /** The founding ID of the cluster. Only a server sends it. */
  foundingId: s.optional(s.text)
}
/** The first event of each stream, which describes the current state. Later events report changes to that state. */
export interface StateEvent extends s.Shape<typeof stateEvent> {}

const copies = s.map(s.integer) as s.Field<StatusCounts>
const disk: Codec<Omit<DiskUse, 'peer'>> = s.object('event.peers.disk', { usedBytes: s.integer, totalBytes: s.integer })
/** An average, which is rounded to two decimal places when it is encoded. */
const average: s.Field<number> = { ...s.number, encode: (value) => Math.round(value * 100) / 100 }
const latency: s.Field<number | undefined> = {
  ...s.orUndefined(average),
  decode: (json, at) => (json === undefined || json === null ? undefined : average.decode(json, at))
}

const peerStats = {
  id: s.peerId,
  peername: s.text,
  /** Why the peer did not respond. Empty if it responded. */
  error: s.omitEmpty(s.text),
  /** The number of copies of this peer in each state. */
  copies,
  /**
   * The number of committed log entries that the peer has not applied yet. Undefined for clients, and if it is unknown.
   */
  lagEntries: s.orUndefined(s.integer),
  /** The peer's disk usage. Undefined if the peer has not reported it. */
  disk: s.orUndefined(disk)
}
/** One peer in a {@link StatsEvent}. */
export interface PeerStats extends s.Shape<typeof peerStats> {}
const peerStatsCodec: Codec<PeerStats> = s.object('event.peers', peerStats)

const statsEvent = {
  type: s.oneOf(['stats']),
  timeMs: s.named('time', s.givenTime),
  pins: s.integer,
  /** The average rate of new pins since the previous `stats` event. */
  pinsPerSecond: average,
  unpinsPerSecond: average,
  /**
   * The average time from the proposal of a change until the leader has applied it. Undefined if there was no change
   * since the previous event.
   */
  commitLatencyMs: latency,
  /** Number of copies in each status, summed over all peers that responded. */
  copies,
  peers: s.list(peerStatsCodec)
}
/** Statistics about the cluster, which are sent every two seconds. */
export interface StatsEvent extends s.Shape<typeof statsEvent> {}

/** The fields of the other events, by their type. */
const changes = {
  /** Some changes of the pinset before this event were missed. The receiver should list the pins again. */
  restored: {},
  /** A new or changed pin. */
  pin: { pin: pinCodec },
  /** A pin was removed. `successor` is the CID that replaced it, if this peer knows of one. */
  unpin: { cid: s.text, name: s.text, successor: s.optional(s.text) },
  /** The status of a copy changed on the peer that sends the events. */
  copy: { cid: s.text, name: s.text, peer: s.peerId, status: s.oneOf(trackerStatuses), error: s.omitEmpty(s.text) },
  member: { member: memberCodec },
  leader: { leader: s.unlessBlank(s.peerId) },
  alert: { raised: s.boolean, alert: alertCodec }
}
type Changes = typeof changes

export type ClusterEvent =
  | StateEvent
  | { [T in keyof Changes]: s.Shape<{ type: s.Field<T> } & Changes[T]> }[keyof Changes]
  | StatsEvent

/** An event with its position in the stream. */
export interface ReceivedEvent {
  readonly event: ClusterEvent
  /**
   * The log index to pass as `after` to resume the stream after this event. Undefined if resuming here would repeat or
   * miss events.
   */
  readonly index: number | undefined
}

const type = s.oneOf(eventTypes)
const fieldsByType = { state: stateEvent, ...changes, stats: statsEvent }
const codecs = Object.fromEntries(
  eventTypes.map((name) => [name, s.object('event', { type, ...fieldsByType[name] }) as Codec<unknown>])
) as Readonly<Record<EventType, Codec<ClusterEvent>>>

export const clusterEventCodec: Codec<ClusterEvent> = {
  encode: (event) => codecs[event.type].encode(event),
  decode: (json) => codecs[type.decode(readObject(json, 'event').type, 'event.type')].decode(json),
  schema: { anyOf: eventTypes.map((name) => ({ title: name, ...codecs[name].schema })) }
}
