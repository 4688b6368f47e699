/**
 * Reads and writes the fields of Protocol Buffers messages. A field begins with its tag, which is 8 times its number
 * plus its type.
 *
 * @see https://protobuf.dev/programming-guides/encoding/
 */

import { ByteReader, ByteWriter, MalformedError } from './byte-codec.ts'

export const [VARINT, BYTES] = [0, 2]
const [FIXED64, FIXED32] = [1, 5]
/** Enough bytes for a field's tag followed by an integer value or a length. */
const HEAD_BYTES = 16

/** An integer, or the bytes of a field of any other type. The bytes share their memory with the message. */
export type FieldValue = number | bigint | Uint8Array

export const fieldNumber = (tag: number): number => Math.floor(tag / 8)

/**
 * Yields the tag and the value of each field.
 *
 * @throws {MalformedError} if the message is malformed
 */
export function* fieldsOf(message: Uint8Array): Generator<readonly [tag: number, value: FieldValue]> {
  for (const reader = new ByteReader(message); reader.remaining > 0; ) {
    const tag = Number(readInteger(reader))
    yield [tag, tag % 8 === VARINT ? readInteger(reader) : reader.raw(lengthAfter(tag, reader))]
  }
}

/**
 * Yields the bytes of each length-delimited field that has this number. Other fields are skipped without allocating
 * memory.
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

/**
 * Maps the number of each field to its last value.
 *
 * @throws {MalformedError} if the message is malformed
 */
export const lastValuesOf = (message: Uint8Array): Map<number, FieldValue> =>
  new Map(fieldsOf(message).map(([tag, value]) => [fieldNumber(tag), value]))

function lengthAfter(tag: number, reader: ByteReader): number {
  const type = tag % 8
  if (type === BYTES) return Number(readInteger(reader))
  if (type === FIXED64 || type === FIXED32) return type === FIXED64 ? 8 : 4
  throw new MalformedError(`field ${fieldNumber(tag)} of a message has the unknown type ${type}`)
}

/** Reads an integer of up to 64 bits. Only an integer of more than seven bytes becomes a `bigint`, which is slower. */
export function readInteger(reader: ByteReader): number | bigint {
  let low = 0
  for (let factor = 1; factor < 2 ** 49; factor *= 0x80) {
    const byte = reader.u8()
    low += (byte & 0x7f) * factor
    if (byte < 0x80) return low
  }
  for (let value = BigInt(low), shift = 49n; shift < 64n; shift += 7n) {
    const byte = reader.u8()
    value |= BigInt(byte & 0x7f) << shift
    if (byte < 0x80) return value
  }
  throw new MalformedError('a number does not end')
}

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
