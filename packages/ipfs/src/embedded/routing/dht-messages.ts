/**
 * The messages of the DHT, for `dht-servers.ts` and its users. `@libp2p/kad-dht` does not export its codec.
 *
 * @see https://github.com/libp2p/specs/blob/master/kad-dht/README.md#rpc-messages
 */

import { ByteReader, ByteWriter, MalformedError } from '@quorate/base'

const TYPE = { putValue: 0, addProvider: 2, getProviders: 3, findNode: 4 } as const
const MESSAGE = { type: 1, key: 2, record: 3, closer: 8, providers: 9 } as const
const PEER = { id: 1, address: 2 } as const
const RECORD = { key: 1, value: 2 } as const
const [VARINT, BYTES] = [0, 2]

/** What exceeds these limits is left out. */
const MAX_CLOSER = 20
const MAX_PROVIDERS = 100
const MAX_ADDRESSES = 32
const MAX_FIELD_BYTES = 256

/** A peer as a server has named it. Nothing in it is verified. */
export interface NamedPeer {
  /** A multihash. */
  readonly id: Buffer
  readonly addresses: readonly Uint8Array[]
}

export interface DhtAnswer {
  readonly closer: readonly NamedPeer[]
  readonly providers: readonly NamedPeer[]
}

export const findNode = (key: Uint8Array): Uint8Array => message(TYPE.findNode, key).finish()

export const getProviders = (key: Uint8Array): Uint8Array => message(TYPE.getProviders, key).finish()

/** @param provider - from `encodePeer` */
export const addProvider = (key: Uint8Array, provider: Uint8Array): Uint8Array =>
  put(message(TYPE.addProvider, key), MESSAGE.providers, provider).finish()

export function putValue(key: Uint8Array, value: Uint8Array): Uint8Array {
  const record = put(put(new ByteWriter(), RECORD.key, key), RECORD.value, value).finish()
  return put(message(TYPE.putValue, key), MESSAGE.record, record).finish()
}

export function encodePeer({ id, addresses }: NamedPeer): Uint8Array {
  const writer = put(new ByteWriter(), PEER.id, id)
  for (const address of addresses) put(writer, PEER.address, address)
  return writer.finish()
}

/** The result shares no memory with `bytes`. @throws {MalformedError} */
export function decodeAnswer(bytes: Uint8Array): DhtAnswer {
  return {
    closer: valuesOf(bytes, MESSAGE.closer, MAX_CLOSER).flatMap(decodePeer),
    providers: valuesOf(bytes, MESSAGE.providers, MAX_PROVIDERS).flatMap(decodePeer)
  }
}

function decodePeer(bytes: Uint8Array): NamedPeer[] {
  const short = (field: number, count: number): Buffer[] =>
    valuesOf(bytes, field, count).flatMap((value) => (value.length > MAX_FIELD_BYTES ? [] : [Buffer.from(value)]))
  return short(PEER.id, 1).map((id) => ({ id, addresses: short(PEER.address, MAX_ADDRESSES) }))
}

function valuesOf(bytes: Uint8Array, field: number, maxCount: number): Uint8Array[] {
  const values: Uint8Array[] = []
  for (const reader = new ByteReader(bytes); reader.remaining > 0 && values.length < maxCount; ) {
    const tag = reader.varint()
    if (tag % 8 === VARINT) reader.skipVarint()
    else if (tag % 8 !== BYTES) throw new MalformedError(`a message of the DHT has no field of type ${tag % 8}`)
    else if (tag === field * 8 + BYTES) values.push(reader.bytes())
    else reader.skip(reader.varint())
  }
  return values
}

const put = (writer: ByteWriter, field: number, bytes: Uint8Array): ByteWriter =>
  writer.varint(field * 8 + BYTES).bytes(bytes)

const message = (type: number, key: Uint8Array): ByteWriter =>
  put(new ByteWriter().varint(MESSAGE.type * 8 + VARINT).varint(type), MESSAGE.key, key)
