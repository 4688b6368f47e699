/**
 * Splits a Protocol Buffers message into its fields.
 *
 * @see https://protobuf.dev/programming-guides/encoding/
 */

import { ByteReader } from '@quorate/base'

/** The type of a field is the remainder of its tag divided by 8. */
export const [VARINT, BYTES] = [0, 2]
const [FIXED64, FIXED32] = [1, 5]

/**
 * Yields the tag and the value of each field. Bytes share their memory with the message.
 *
 * @throws if the message is malformed
 */
export function* fieldsOf(message: Uint8Array): Generator<readonly [number, number | bigint | Uint8Array]> {
  for (const reader = new ByteReader(message); reader.remaining > 0; ) {
    const tag = Number(readInteger(reader))
    const type = tag % 8
    if (type === VARINT) yield [tag, readInteger(reader)]
    else if (type === BYTES) yield [tag, reader.raw(Number(readInteger(reader)))]
    else if (type === FIXED64 || type === FIXED32) yield [tag, reader.raw(type === FIXED64 ? 8 : 4)]
    else throw new Error(`the field with the tag ${tag} is invalid`)
  }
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
  throw new Error('a number does not end')
}
