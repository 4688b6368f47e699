/**
 * The events of a cluster, as `GET /events` sends them (server-sent events of the HTML standard). The data of each event is one line of JSON, which
 * repeats the type.
 *
 * @see https://html.spec.whatwg.org/multipage/server-sent-events.html
 */

import { type Alert, alertCodec, type DiskUse } from './health-codec.ts'
import { parsePeerId } from './identifiers.ts'
import {
  type Codec,
  DecodeError,
  type JsonObject,
  type JsonValue,
  mapToJson,
  omitEmpty,
  readBoolean,
  readInteger,
  readList,
  readMap,
  readObject,
  readOptional,
  readRequired,
  readString
} from './json.ts'
import { pinCodec } from './pin-codec.ts'
import { trackerStatuses } from './status.ts'
import { formatTime, parseTime } from './times.ts'
import type { CidString, PeerIdString, Pin, StatusCounts, StoringCopies, TrackerStatus } from './types.ts'

export const eventTypes = ['state', 'restored', 'pin', 'unpin', 'copy', 'member', 'leader', 'alert', 'stats'] as const
export type EventType = (typeof eventTypes)[number]

/** A member of the cluster. `removed`: it is not a member any more. */
export interface EventMember {
  readonly id: PeerIdString
  readonly peername: string
  readonly role: 'server' | 'client'
  readonly status: 'alive' | 'left' | 'failed' | 'removed'
  readonly datacenter: string
  /** Its pins move to other peers. */
  readonly draining: boolean
  /** Set for a client that only stores. */
  readonly storing?: StoringCopies
}

/** The first event of each stream. Later events say what changes. */
export interface StateEvent {
  readonly type: 'state'
  /** The number of pins. */
  readonly pins: number
  readonly leader: PeerIdString | undefined
  readonly members: readonly EventMember[]
  /** The newest first. */
  readonly alerts: readonly Alert[]
}

/** One peer in a {@link StatsEvent}. */
export interface PeerStats {
  readonly id: PeerIdString
  readonly peername: string
  /** Why the peer does not answer. Otherwise empty. */
  readonly error: string
  /** The number of copies of this peer in each state. */
  readonly copies: StatusCounts
  /** The number of committed log entries that the peer has not applied yet. Undefined for clients, and if it is unknown. */
  readonly lagEntries: number | undefined
  /** Undefined if the peer has not reported it. */
  readonly disk: Omit<DiskUse, 'peer'> | undefined
}

/** Sent every two seconds. */
export interface StatsEvent {
  readonly type: 'stats'
  readonly timeMs: number
  readonly pins: number
  /** Since the previous event. */
  readonly pinsPerSecond: number
  readonly unpinsPerSecond: number
  /** The average time from the proposal of a change until the leader has applied it. Undefined if there was no change since the previous event. */
  readonly commitLatencyMs: number | undefined
  /** The sum over all peers that answer. */
  readonly copies: StatusCounts
  readonly peers: readonly PeerStats[]
}

export type ClusterEvent =
  | StateEvent
  /** Changes of the pinset are missing before this event: read the pins again. */
  | { readonly type: 'restored' }
  /** A new or changed pin. */
  | { readonly type: 'pin'; readonly pin: Pin }
  | { readonly type: 'unpin'; readonly cid: CidString; readonly name: string }
  /** The copy on the peer that sends the events has another status. */
  | {
      readonly type: 'copy'
      readonly cid: CidString
      readonly name: string
      readonly peer: PeerIdString
      readonly status: TrackerStatus
      readonly error: string
    }
  | { readonly type: 'member'; readonly member: EventMember }
  | { readonly type: 'leader'; readonly leader: PeerIdString | undefined }
  | { readonly type: 'alert'; readonly raised: boolean; readonly alert: Alert }
  | StatsEvent

/** An event with its position in the stream. */
export interface ReceivedEvent {
  readonly event: ClusterEvent
  /** A stream that begins after this log index continues here. Undefined if it would repeat or miss events. */
  readonly index: number | undefined
}

const memberToJson = (member: EventMember): JsonObject & { readonly [key: string]: JsonValue } => ({
  id: member.id,
  peername: member.peername,
  role: member.role,
  status: member.status,
  datacenter: member.datacenter,
  draining: member.draining,
  ...(member.storing && { storing: member.storing })
})

function readWord<T extends string>(json: JsonObject, key: string, at: string, words: readonly T[]): T {
  const text = readString(json, key, at)
  const word = words.find((known) => known === text)
  if (word === undefined) throw new DecodeError(`${at}.${key}`, `expected one of ${words.join(', ')}`)
  return word
}

function readMember(value: unknown, at: string): EventMember {
  const json = readObject(value, at)
  return {
    id: readRequired(json, 'id', at, parsePeerId),
    peername: readString(json, 'peername', at),
    role: readWord(json, 'role', at, ['server', 'client']),
    status: readWord(json, 'status', at, ['alive', 'left', 'failed', 'removed']),
    datacenter: readString(json, 'datacenter', at),
    draining: readBoolean(json, 'draining', at),
    ...(json.storing !== undefined && { storing: readWord(json, 'storing', at, ['counted', 'uncounted'] as const) })
  }
}

const countsToJson = (counts: StatusCounts): JsonValue => mapToJson(counts as Record<string, number>, (count) => count)

function readCounts(json: JsonObject, key: string, at: string): StatusCounts {
  return readMap(json, key, at, (count, status) => readInteger({ [status]: count }, status, `${at}.${key}`))
}

/** A rounded number. JSON has no integers for averages. */
const rounded = (value: number): number => Math.round(value * 100) / 100

function readFloat(json: JsonObject, key: string, at: string): number | undefined {
  const value = json[key]
  if (value === undefined || value === null) return undefined
  if (typeof value === 'number') return value
  throw new DecodeError(`${at}.${key}`, `expected a number, got a ${typeof value}`)
}

const peerStatsToJson = (peer: PeerStats): JsonValue => ({
  id: peer.id,
  peername: peer.peername,
  error: omitEmpty(peer.error),
  copies: countsToJson(peer.copies),
  lag_entries: peer.lagEntries,
  disk: peer.disk && { used_bytes: peer.disk.usedBytes, total_bytes: peer.disk.totalBytes }
})

function readPeerStats(value: unknown): PeerStats {
  const at = 'event.peers'
  const json = readObject(value, at)
  const disk = json.disk === undefined ? undefined : readObject(json.disk, `${at}.disk`)
  return {
    id: readRequired(json, 'id', at, parsePeerId),
    peername: readString(json, 'peername', at),
    error: readString(json, 'error', at),
    copies: readCounts(json, 'copies', at),
    lagEntries: json.lag_entries === undefined ? undefined : readInteger(json, 'lag_entries', at),
    disk: disk && {
      usedBytes: readInteger(disk, 'used_bytes', `${at}.disk`),
      totalBytes: readInteger(disk, 'total_bytes', `${at}.disk`)
    }
  }
}

function encodeFields(event: ClusterEvent): { readonly [key: string]: JsonValue | undefined } {
  switch (event.type) {
    case 'state':
      return {
        pins: event.pins,
        leader: event.leader,
        members: event.members.map(memberToJson),
        alerts: event.alerts.map(alertCodec.encode)
      }
    case 'restored':
      return {}
    case 'pin':
      return { pin: pinCodec.encode(event.pin) }
    case 'unpin':
      return { cid: event.cid, name: event.name }
    case 'copy': {
      const { cid, name, peer, status, error } = event
      return { cid, name, peer, status, error: omitEmpty(error) }
    }
    case 'member':
      return { member: memberToJson(event.member) }
    case 'leader':
      return { leader: event.leader }
    case 'alert':
      return { raised: event.raised, alert: alertCodec.encode(event.alert) }
    case 'stats':
      return {
        time: formatTime(event.timeMs),
        pins: event.pins,
        pins_per_second: rounded(event.pinsPerSecond),
        unpins_per_second: rounded(event.unpinsPerSecond),
        commit_latency_ms: event.commitLatencyMs === undefined ? undefined : rounded(event.commitLatencyMs),
        copies: countsToJson(event.copies),
        peers: event.peers.map(peerStatsToJson)
      }
  }
}

export const clusterEventCodec: Codec<ClusterEvent> = {
  encode: (event) => ({ type: event.type, ...encodeFields(event) }),
  decode: (value) => {
    const at = 'event'
    const json = readObject(value, at)
    const type = readWord(json, 'type', at, eventTypes)
    switch (type) {
      case 'state':
        return {
          type,
          pins: readInteger(json, 'pins', at),
          leader: readOptional(json, 'leader', at, parsePeerId),
          members: readList(json, 'members', at, (item) => readMember(item, `${at}.members`)),
          alerts: readList(json, 'alerts', at, alertCodec.decode)
        }
      case 'restored':
        return { type }
      case 'pin':
        return { type, pin: pinCodec.decode(json.pin) }
      case 'unpin':
        return { type, cid: readString(json, 'cid', at), name: readString(json, 'name', at) }
      case 'copy':
        return {
          type,
          cid: readString(json, 'cid', at),
          name: readString(json, 'name', at),
          peer: readRequired(json, 'peer', at, parsePeerId),
          status: readWord(json, 'status', at, trackerStatuses),
          error: readString(json, 'error', at)
        }
      case 'member':
        return { type, member: readMember(json.member, `${at}.member`) }
      case 'leader':
        return { type, leader: readOptional(json, 'leader', at, parsePeerId) }
      case 'alert':
        return { type, raised: readBoolean(json, 'raised', at), alert: alertCodec.decode(json.alert) }
      case 'stats':
        return {
          type,
          timeMs: parseTime(readString(json, 'time', at)) ?? 0,
          pins: readInteger(json, 'pins', at),
          pinsPerSecond: readFloat(json, 'pins_per_second', at) ?? 0,
          unpinsPerSecond: readFloat(json, 'unpins_per_second', at) ?? 0,
          commitLatencyMs: readFloat(json, 'commit_latency_ms', at),
          copies: readCounts(json, 'copies', at),
          peers: readList(json, 'peers', at, readPeerStats)
        }
    }
  }
}
