/**
 * The JSON of the status of a pin on all peers.
 *
 * @see https://pkg.go.dev/github.com/ipfs-cluster/ipfs-cluster/api#GlobalPinInfo
 */

import { parseCid, parseMultiaddr, parsePeerId } from './identifiers.ts'
import {
  type Codec,
  encodeJson,
  type JsonObject,
  type JsonValue,
  mapToJson,
  omitEmpty,
  readBoolean,
  readInteger,
  readMap,
  readObject,
  readOptional,
  readRequired,
  readString,
  readStrings,
  writeString
} from './json.ts'
import { readMetadata } from './pin-codec.ts'
import { parseStatus, trackerStatuses } from './status.ts'
import { formatTime, parseTime } from './times.ts'
import type { GlobalPinInfo, GlobalStatusCount, PinInfoShort, StatusCounts } from './types.ts'

/** The text of a copy around its time. Thousands of copies in a list differ only in the time. */
interface CopyText {
  readonly of: PinInfoShort
  readonly head: string
  readonly tail: string
}
/** The last copy of each peer in a list, which all have the same array of addresses. */
const lastCopies = new WeakMap<readonly string[], CopyText>()
const TIME_KEY = '"timestamp":"'

const copyToJson = (info: PinInfoShort, time: string): JsonValue => ({
  peername: info.peername,
  ipfs_peer_id: omitEmpty(info.ipfsPeerId),
  ipfs_peer_addresses: info.ipfsPeerAddresses.length === 0 ? undefined : info.ipfsPeerAddresses,
  status: info.status,
  timestamp: time,
  error: info.error,
  next: omitEmpty(info.next),
  attempt_count: info.attemptCount,
  priority_pin: info.priorityPin,
  ...(info.storing && { storing: info.storing })
})

const differInTimeOnly = (a: PinInfoShort, b: PinInfoShort): boolean =>
  a.status === b.status &&
  a.error === b.error &&
  a.next === b.next &&
  a.attemptCount === b.attemptCount &&
  a.priorityPin === b.priorityPin &&
  a.peername === b.peername &&
  a.storing === b.storing &&
  a.ipfsPeerId === b.ipfsPeerId

function copyText(info: PinInfoShort): string {
  let last = lastCopies.get(info.ipfsPeerAddresses)
  if (last === undefined || !differInTimeOnly(last.of, info)) {
    const text = encodeJson(copyToJson(info, ''))
    const at = text.indexOf(TIME_KEY) + TIME_KEY.length
    last = { of: info, head: text.slice(0, at), tail: text.slice(at) }
    lastCopies.set(info.ipfsPeerAddresses, last)
  }
  return last.head + formatTime(info.timestampMs) + last.tail
}

export const pinInfoShortCodec: Codec<PinInfoShort> = {
  encode: (info) => copyToJson(info, formatTime(info.timestampMs)),

  decode: (value) => {
    const at = 'status.peer_map'
    const json = readObject(value, at)
    return {
      peername: readString(json, 'peername', at),
      ipfsPeerId: readOptional(json, 'ipfs_peer_id', at, parsePeerId),
      ipfsPeerAddresses: readStrings(json, 'ipfs_peer_addresses', at, parseMultiaddr),
      status: parseStatus(readString(json, 'status', at)),
      timestampMs: readOptional(json, 'timestamp', at, parseTime) ?? 0,
      error: readString(json, 'error', at),
      next: readString(json, 'next', at),
      attemptCount: readInteger(json, 'attempt_count', at),
      priorityPin: readBoolean(json, 'priority_pin', at),
      ...(json.storing !== undefined && { storing: json.storing === 'counted' ? 'counted' : 'uncounted' })
    }
  }
}

export const globalPinInfoCodec: Codec<GlobalPinInfo> = {
  encode: (info) => ({
    cid: info.cid,
    name: info.name,
    allocations: info.allocations,
    origins: info.origins,
    created: formatTime(info.createdMs),
    metadata: mapToJson(info.metadata, (value) => value),
    peer_map: mapToJson(info.peerMap, pinInfoShortCodec.encode)
  }),

  encodeLine: (info) => {
    let copies = ''
    let last = ''
    for (const peer in info.peerMap) {
      // `encode` sorts the peers.
      if (peer < last) return encodeJson(globalPinInfoCodec.encode(info))
      copies += `${last === '' ? '' : ','}${writeString(peer)}:${copyText(info.peerMap[peer]!)}`
      last = peer
    }
    const lists = `"allocations":${encodeJson(info.allocations)},"origins":${encodeJson(info.origins)}`
    const pin = `"cid":"${info.cid}","name":${writeString(info.name)},${lists},"created":"${formatTime(info.createdMs)}"`
    return `{${pin},"metadata":${encodeJson(mapToJson(info.metadata, (value) => value))},"peer_map":{${copies}}}`
  },

  decode: (value) => {
    const at = 'status'
    const json = readObject(value, at)
    return {
      cid: readRequired(json, 'cid', at, parseCid),
      name: readString(json, 'name', at),
      allocations: readStrings(json, 'allocations', at, parsePeerId),
      origins: readStrings(json, 'origins', at, parseMultiaddr),
      createdMs: readOptional(json, 'created', at, parseTime) ?? 0,
      metadata: readMetadata(json, at),
      peerMap: readMap(json, 'peer_map', at, pinInfoShortCodec.decode)
    }
  }
}

const countsToJson = (copies: StatusCounts): JsonValue => mapToJson(copies as Record<string, number>, (count) => count)

function readCounts(json: JsonObject, at: string): StatusCounts {
  const copies = readObject(json.copies ?? {}, `${at}.copies`)
  const known = trackerStatuses.filter((status) => copies[status] !== undefined)
  return Object.fromEntries(known.map((status) => [status, readInteger(copies, status, `${at}.copies`)]))
}

export const globalStatusCountCodec: Codec<GlobalStatusCount> = {
  encode: ({ pins, copies, peerMap }) => ({
    pins,
    copies: countsToJson(copies),
    peer_map: mapToJson(peerMap, (peer) => ({
      peername: peer.peername,
      copies: countsToJson(peer.copies),
      error: peer.error
    }))
  }),

  decode: (value) => {
    const at = 'count'
    const json = readObject(value, at)
    return {
      pins: readInteger(json, 'pins', at),
      copies: readCounts(json, at),
      peerMap: readMap(json, 'peer_map', at, (item) => {
        const peer = readObject(item, `${at}.peer_map`)
        return {
          peername: readString(peer, 'peername', at),
          copies: readCounts(peer, `${at}.peer_map`),
          error: readString(peer, 'error', at)
        }
      })
    }
  }
}
