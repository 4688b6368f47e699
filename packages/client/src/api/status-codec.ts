/**
 * The JSON of the status of a pin on all peers.
 *
 * @see https://pkg.go.dev/github.com/ipfs-cluster/ipfs-cluster/api#GlobalPinInfo
 */

import { type Codec, encodeJson, mapToJson, readObject, writeString } from './json.ts'
import { metadata } from './pin-codec.ts'
import * as s from './shape.ts'
import { parseStatus, trackerStatuses } from './status.ts'
import { formatTime } from './times.ts'
import type { CidString, MultiaddrString, PeerIdString, StatusCounts, StoringCopies } from './types.ts'

const pinInfoShort = {
  peername: s.text,
  ipfsPeerId: s.omitEmpty(s.unlessBlank(s.peerId)),
  ipfsPeerAddresses: s.omitEmpty(s.strings(s.multiaddr)),
  status: s.converted(s.text, parseStatus),
  timestampMs: s.named('timestamp', s.time),
  /** The cause of the problem. Empty if there is none. */
  error: s.text,
  /**
   * A text for users that says what happens next, when it happens, and what the user can do. Empty if the status is
   * `pinned`.
   */
  next: s.omitEmpty(s.text),
  attemptCount: s.integer,
  priorityPin: s.boolean,
  /** Set if the peer is a storing member. The cluster cannot verify the status that such a member reports. */
  storing: s.optional(s.orUndefined(s.oneOf<StoringCopies>(['counted', 'uncounted'], 'uncounted')))
}
/** The copy of a pin on one peer, as part of a `GlobalPinInfo`. */
export interface PinInfoShort extends s.Shape<typeof pinInfoShort> {}
export const pinInfoShortCodec: Codec<PinInfoShort> = s.object('status.peer_map', pinInfoShort)

/** The copy of a pin on one peer, together with the CID and name of the pin. */
export interface PinInfo extends PinInfoShort {
  readonly cid: CidString
  readonly name: string
  readonly peer: PeerIdString
  readonly allocations: readonly PeerIdString[]
  readonly origins: readonly MultiaddrString[]
  readonly createdMs: number
  readonly metadata: Readonly<Record<string, string>>
}

const globalPinInfo = {
  cid: s.cid,
  name: s.text,
  allocations: s.strings(s.peerId),
  origins: s.strings(s.multiaddr),
  createdMs: s.named('created', s.time),
  metadata,
  peerMap: s.map(pinInfoShortCodec),
  /** Present only for a private pin, and not in the status of a single peer. */
  private: s.optional(s.orUndefined(s.boolean))
}
/** The status of one pin on all peers. `peerMap` has the status of each copy, keyed by peer ID. */
export interface GlobalPinInfo extends s.Shape<typeof globalPinInfo> {}

/**
 * The cached JSON of a copy, split into the text before and after its timestamp. It can be reused, because thousands of
 * copies in a list differ only in their timestamps.
 */
interface CopyText {
  readonly of: PinInfoShort
  readonly head: string
  readonly tail: string
}
/**
 * The most recently encoded copy of each peer. The key is the peer's array of IPFS addresses, which all of its copies
 * in one list share.
 */
const lastCopies = new WeakMap<readonly string[], CopyText>()
const TIME_KEY = '"timestamp":"'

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
    const text = encodeJson(pinInfoShortCodec.encode(info))
    const at = text.indexOf(TIME_KEY) + TIME_KEY.length
    last = { of: info, head: text.slice(0, at), tail: text.slice(text.indexOf('"', at)) }
    lastCopies.set(info.ipfsPeerAddresses, last)
  }
  return last.head + formatTime(info.timestampMs) + last.tail
}

export const globalPinInfoCodec: Codec<GlobalPinInfo> = {
  ...s.object('status', globalPinInfo),

  encodeLine: (info) => {
    let copies = ''
    let last = ''
    for (const peer in info.peerMap) {
      // The peers must be written in sorted order. If they are not sorted, fall back to `encode`, which sorts them.
      if (peer < last) return encodeJson(globalPinInfoCodec.encode(info))
      copies += `${last === '' ? '' : ','}${writeString(peer)}:${copyText(info.peerMap[peer]!)}`
      last = peer
    }
    const lists = `"allocations":${encodeJson(info.allocations)},"origins":${encodeJson(info.origins)}`
    const pin = `"cid":"${info.cid}","name":${writeString(info.name)},${lists},"created":"${formatTime(info.createdMs)}"`
    return `{${pin},"metadata":${encodeJson(mapToJson(info.metadata, (value) => value))},"peer_map":{${copies}}${info.private === undefined ? '' : `,"private":${info.private}`}}`
  }
}

/** The number of copies in each status. The decoder ignores unknown statuses from later releases. */
const copies: s.Field<StatusCounts> = {
  ...(s.map(s.integer) as s.Field<StatusCounts>),
  decode(json, at) {
    const counts = readObject(json ?? {}, at)
    const known = trackerStatuses.filter((status) => counts[status] !== undefined)
    return Object.fromEntries(known.map((status) => [status, s.integer.decode(counts[status], `${at}.${status}`)]))
  }
}

const peerStatusCount = {
  peername: s.text,
  copies,
  /** Why this peer's copies could not be counted. Empty if they were counted. */
  error: s.text
}
export interface PeerStatusCount extends s.Shape<typeof peerStatusCount> {}
const peerStatusCountCodec: Codec<PeerStatusCount> = s.object('count.peer_map', peerStatusCount)

const globalStatusCount = {
  /** The number of pins in the pinset. */
  pins: s.integer,
  /** Number of copies in each status, summed over all peers that responded. */
  copies,
  peerMap: s.map(peerStatusCountCodec)
}
/** The number of copies in each state, over the whole cluster. */
export interface GlobalStatusCount extends s.Shape<typeof globalStatusCount> {}
export const globalStatusCountCodec: Codec<GlobalStatusCount> = s.object('count', globalStatusCount)
