/**
 * Reads and writes the fields of Protocol Buffers, for the messages of bitswap, the DHT and AutoNAT.
 *
 * @see https://protobuf.dev/programming-guides/encoding/
 */

import { ByteReader, ByteWriter, MalformedError } from '@quorate/base'

const VARINT = 0
const FIXED64 = 1
const BYTES = 2
/** Enough bytes for a field's tag followed by an integer value or a length. */
const HEAD_BYTES = 16

const tagged = (number: number, type: number, bytes = 0): ByteWriter =>
  new ByteWriter(HEAD_BYTES + bytes).varint(number * 8 + type)

export const varintField = (number: number, value: number): Uint8Array => tagged(number, VARINT).varint(value).finish()

export const fixed64Field = (number: number, bytes: Uint8Array): Uint8Array =>
  tagged(number, FIXED64).raw(bytes).finish()

/**
 * Encodes a length-delimited field.
 *
 * @param parts - the content of the field, such as the fields of a nested message. The parts are concatenated
 */
export function bytesField(number: number, ...parts: readonly Uint8Array[]): Uint8Array {
  const bytes = parts.length === 1 ? parts[0]! : Buffer.concat(parts)
  return tagged(number, BYTES, bytes.length).bytes(bytes).finish()
}

/**
 * Yields the number and the value of each field of a message. Byte values share memory with the message.
 *
 * @throws {MalformedError} if the message is malformed or contains an integer above 2^53 - 1
 */
export function* fieldsOf(
  message: Uint8Array,
  { hasFixed64 = false } = {}
): Generator<readonly [number, Uint8Array | number]> {
  for (const reader = new ByteReader(message); reader.remaining > 0; ) {
    const tag = reader.varint()
    const number = Math.floor(tag / 8)
    if (tag % 8 === VARINT) yield [number, reader.varint()]
    else if (tag % 8 === FIXED64 && hasFixed64) yield [number, reader.raw(8)]
    else yield [number, reader.raw(lengthAfter(tag, reader))]
  }
}

/**
 * Yields the bytes of each field that has this field number. The bytes share memory with the message. Other fields are
 * skipped without allocating memory.
 *
 * @throws {MalformedError} if the message is malformed
 */
export function* valuesOf(message: Uint8Array, number: number): Generator<Uint8Array, undefined> {
  for (const reader = new ByteReader(message); reader.remaining > 0; ) {
    const tag = reader.varint()
    if (tag === number * 8 + BYTES) yield reader.bytes()
    else if (tag % 8 === VARINT) reader.skipVarint()
    else reader.skip(lengthAfter(tag, reader))
  }
}

function lengthAfter(tag: number, reader: ByteReader): number {
  if (tag % 8 !== BYTES) throw new MalformedError(`field ${Math.floor(tag / 8)} of a message has the type ${tag % 8}`)
  return reader.varint()
}
