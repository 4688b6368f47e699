/**
 * The JSON of peers, versions and errors.
 *
 * @see https://pkg.go.dev/github.com/ipfs-cluster/ipfs-cluster/api#ID
 */

import type { Codec, JsonValue } from './json.ts'
import {
  integer,
  multiaddr,
  nullable,
  object,
  omitEmpty,
  peerId,
  type Shape,
  strings,
  text,
  unlessBlank
} from './shape.ts'
import type { PeerIdString } from './types.ts'

/** In IPFS Cluster, an empty list of these objects is null, but only for a peer that did not answer. */
function withEmptyLists<T>(codec: Codec<T>, hasAnswered: (value: T) => boolean): Codec<T> {
  const fillLists = (json: JsonValue): JsonValue =>
    Object.fromEntries(Object.entries(json as object).map(([name, member]) => [name, member ?? []]))
  return { ...codec, encode: (value) => (hasAnswered(value) ? fillLists(codec.encode(value)) : codec.encode(value)) }
}

const addresses = nullable(strings(multiaddr))

const ipfsId = {
  /** Undefined if the node did not answer. */
  id: omitEmpty(unlessBlank(peerId)),
  addresses,
  error: text
}
export interface IpfsId extends Shape<typeof ipfsId> {}
const ipfsIdCodec: Codec<IpfsId> = withEmptyLists(object('id.ipfs', ipfsId), ({ id }) => id !== undefined)

const peerInfo = {
  id: peerId,
  addresses,
  /** The members to which this peer is connected, and the peer itself, sorted. */
  clusterPeers: nullable(strings(peerId)),
  clusterPeersAddresses: addresses,
  version: text,
  commit: text,
  rpcProtocolVersion: text,
  /** Not empty if the peer did not answer. Then only `id` is known. */
  error: text,
  ipfs: { ...ipfsIdCodec, decode: (json: unknown) => ipfsIdCodec.decode(json ?? {}) },
  peername: text
}
export interface PeerInfo extends Shape<typeof peerInfo> {}
export const peerInfoCodec: Codec<PeerInfo> = withEmptyLists(object('id', peerInfo), ({ error }) => error === '')

const versionInfo = { version: text }
export interface VersionInfo extends Shape<typeof versionInfo> {}
export const versionCodec: Codec<VersionInfo> = object('version', versionInfo)

/** The body of `POST /peers`. */
export const peerAddCodec: Codec<{ readonly peerId: PeerIdString }> = object('body', { peerId })

const errorBody = {
  /** The HTTP status. Never 0, because the client of IPFS Cluster treats 0 as a failed connection. */
  code: integer,
  message: text
}
/** The body of every error response. */
export interface ErrorBody extends Shape<typeof errorBody> {}
export const errorBodyCodec: Codec<ErrorBody> = object('error', errorBody)
