/**
 * The JSON of peers, versions and errors.
 *
 * @see https://pkg.go.dev/github.com/ipfs-cluster/ipfs-cluster/api#ID
 */

import type { Codec, JsonValue } from './json.ts'
import * as s from './shape.ts'
import type { PeerIdString } from './types.ts'

/**
 * Wraps a codec to match how IPFS Cluster writes empty lists: as `[]` if the peer responded, and as null if it did not.
 */
function withEmptyLists<T>(codec: Codec<T>, hasAnswered: (value: T) => boolean): Codec<T> {
  const fillLists = (json: JsonValue): JsonValue =>
    Object.fromEntries(Object.entries(json as object).map(([name, member]) => [name, member ?? []]))
  return { ...codec, encode: (value) => (hasAnswered(value) ? fillLists(codec.encode(value)) : codec.encode(value)) }
}

const addresses = s.nullable(s.strings(s.multiaddr))

const ipfsId = {
  /** The peer ID of the IPFS node. Undefined if the node did not respond. */
  id: s.omitEmpty(s.unlessBlank(s.peerId)),
  addresses,
  error: s.text
}
export interface IpfsId extends s.Shape<typeof ipfsId> {}
const ipfsIdCodec: Codec<IpfsId> = withEmptyLists(s.object('id.ipfs', ipfsId), ({ id }) => id !== undefined)

const peerInfo = {
  id: s.peerId,
  addresses,
  /** The members to which this peer is connected, and the peer itself, sorted. */
  clusterPeers: s.nullable(s.strings(s.peerId)),
  clusterPeersAddresses: addresses,
  version: s.text,
  commit: s.text,
  rpcProtocolVersion: s.text,
  /** Why the peer did not respond, or empty if it did. If this is set, only `id` is known. */
  error: s.text,
  ipfs: { ...ipfsIdCodec, decode: (json: unknown) => ipfsIdCodec.decode(json ?? {}) },
  peername: s.text
}
export interface PeerInfo extends s.Shape<typeof peerInfo> {}
export const peerInfoCodec: Codec<PeerInfo> = withEmptyLists(s.object('id', peerInfo), ({ error }) => error === '')

const versionInfo = { version: s.text }
export interface VersionInfo extends s.Shape<typeof versionInfo> {}
export const versionCodec: Codec<VersionInfo> = s.object('version', versionInfo)

/** The body of `POST /peers`. */
export const peerAddCodec: Codec<{ readonly peerId: PeerIdString }> = s.object('body', { peerId: s.peerId })

const errorBody = {
  /** The HTTP status. Never 0, because the client of IPFS Cluster treats 0 as a failed connection. */
  code: s.integer,
  message: s.text
}
/** The body of every error response. */
export interface ErrorBody extends s.Shape<typeof errorBody> {}
export const errorBodyCodec: Codec<ErrorBody> = s.object('error', errorBody)
