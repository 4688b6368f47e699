/**
 * Encodes and decodes the messages of the DHT, for `dht-servers.ts` and its users. This is needed because
 * `@libp2p/kad-dht` does not export its codec.
 *
 * @see https://github.com/libp2p/specs/blob/master/kad-dht/README.md#rpc-messages
 */

import { bytesField, fieldNumber, fieldsOf, valuesOf, varintField } from '@quorate/base/protobuf'

const TYPE = { putValue: 0, getValue: 1, addProvider: 2, getProviders: 3, findNode: 4 } as const
const MESSAGE = { type: 1, key: 2, record: 3, closer: 8, providers: 9 } as const
const PEER = { id: 1, address: 2 } as const
const RECORD = { key: 1, value: 2 } as const

/**
 * Limits on a decoded response. Anything beyond them is dropped. `MAX_CLOSER` is 21 because a server returns the 20
 * closest servers, plus the requested peer itself if the key is the ID of a peer that it knows.
 */
const MAX_CLOSER = 21
const MAX_PROVIDERS = 100
const MAX_ADDRESSES = 32
const MAX_FIELD_BYTES = 256
const MAX_VALUE_BYTES = 10 * 1024

/** A peer as described in a server's response. None of its data is verified. */
export interface NamedPeer {
  /** The peer ID as a multihash. */
  readonly id: Buffer
  readonly addresses: readonly Uint8Array[]
}

export interface DhtAnswer {
  readonly closer: readonly NamedPeer[]
  readonly providers: readonly NamedPeer[]
  /** The value of the record that the server has for the key. It is not verified. */
  readonly value?: Buffer
}

export const findNode = (key: Uint8Array): Uint8Array => message(TYPE.findNode, key)

export const getProviders = (key: Uint8Array): Uint8Array => message(TYPE.getProviders, key)

export const getValue = (key: Uint8Array): Uint8Array => message(TYPE.getValue, key)

/**
 * Encodes an `ADD_PROVIDER` message.
 *
 * @param provider - the provider, encoded by `encodePeer`
 */
export const addProvider = (key: Uint8Array, provider: Uint8Array): Uint8Array =>
  message(TYPE.addProvider, key, bytesField(MESSAGE.providers, provider))

export const putValue = (key: Uint8Array, value: Uint8Array): Uint8Array =>
  message(TYPE.putValue, key, bytesField(MESSAGE.record, bytesField(RECORD.key, key), bytesField(RECORD.value, value)))

export const encodePeer = ({ id, addresses }: NamedPeer): Uint8Array =>
  Buffer.concat([bytesField(PEER.id, id), ...addresses.map((address) => bytesField(PEER.address, address))])

/**
 * Decodes a server's response. The result shares no memory with `bytes`.
 *
 * @throws {MalformedError} if the response is malformed
 */
export function decodeAnswer(bytes: Uint8Array): DhtAnswer {
  const [value] = first(bytes, MESSAGE.record, 1).flatMap((record) => first(record, RECORD.value, 1))
  return {
    ...(value !== undefined && value.length <= MAX_VALUE_BYTES && { value: Buffer.from(value) }),
    closer: first(bytes, MESSAGE.closer, MAX_CLOSER).flatMap(decodePeer),
    providers: first(bytes, MESSAGE.providers, MAX_PROVIDERS).flatMap(decodePeer)
  }
}

/**
 * Whether a response is the echo of a provider record. The specification allows a server to echo each record as an
 * acknowledgement, although go-libp2p does not do so.
 *
 * @throws {MalformedError} if the response is malformed
 */
export const isEchoedRecord = (bytes: Uint8Array): boolean =>
  fieldsOf(bytes).find(([tag]) => fieldNumber(tag) === MESSAGE.type)?.[1] === TYPE.addProvider

function decodePeer(bytes: Uint8Array): NamedPeer[] {
  const short = (field: number, count: number): Buffer[] =>
    first(bytes, field, count).flatMap((value) => (value.length > MAX_FIELD_BYTES ? [] : [Buffer.from(value)]))
  return short(PEER.id, 1).map((id) => ({ id, addresses: short(PEER.address, MAX_ADDRESSES) }))
}

const first = (bytes: Uint8Array, field: number, maxCount: number): Uint8Array[] =>
  valuesOf(bytes, field).take(maxCount).toArray()

const message = (type: number, key: Uint8Array, ...fields: readonly Uint8Array[]): Uint8Array =>
  Buffer.concat([varintField(MESSAGE.type, type), bytesField(MESSAGE.key, key), ...fields])
