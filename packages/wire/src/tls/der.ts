/**
 * Encodes and decodes the subset of DER (ITU-T X.690) that `certificate.ts` needs. Node can verify a certificate, but
 * cannot create one or read its extensions.
 */

import { WireProtocolError } from '../errors.ts'

export const INTEGER = 0x02
export const BIT_STRING = 0x03
export const OCTET_STRING = 0x04
export const OBJECT_ID = 0x06
export const UTF8_STRING = 0x0c
export const UTC_TIME = 0x17
export const GENERALIZED_TIME = 0x18
export const SEQUENCE = 0x30
export const SET = 0x31

/**
 * Marks the long form of a length. If the first length byte is above this value, the difference is the number of length
 * bytes that follow.
 */
const LONG_LENGTH = 0x80

export interface DerValue {
  readonly tag: number
  readonly content: Buffer
}

/**
 * Encodes one DER value.
 *
 * @param parts - the content, whose total size must be less than 64 KiB
 */
export function encode(tag: number, ...parts: readonly Uint8Array[]): Buffer {
  const content = Buffer.concat(parts)
  const { length } = content
  const digits = length > 0xff ? [length >> 8, length & 0xff] : [length]
  return Buffer.concat([
    Buffer.of(tag, ...(length < LONG_LENGTH ? [] : [LONG_LENGTH + digits.length]), ...digits),
    content
  ])
}

/**
 * Splits bytes into consecutive DER values. Nested values are not decoded.
 *
 * @throws {WireProtocolError} if a value is incomplete, or has 64 KiB or more
 */
export function decode(bytes: Buffer): DerValue[] {
  const values: DerValue[] = []
  for (let at = 0; at < bytes.length; ) {
    const first = bytes[at + 1] ?? LONG_LENGTH
    const digits = Math.max(0, first - LONG_LENGTH)
    const start = at + 2 + digits
    if (first === LONG_LENGTH || digits > 2 || start > bytes.length) throw unreadable(at)
    const end = start + (digits === 0 ? first : bytes.readUIntBE(at + 2, digits))
    if (end > bytes.length) throw unreadable(at)
    values.push({ tag: bytes[at]!, content: bytes.subarray(start, end) })
    at = end
  }
  return values
}

const unreadable = (at: number): Error =>
  new WireProtocolError(`Cannot read a certificate: the value at byte ${at} has a wrong length`)
