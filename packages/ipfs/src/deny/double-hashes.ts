/**
 * Decodes the double hashes in a denylist, which are rules that contain only a hash of what they deny. It has its own
 * base 58 decoder, because the library converts one digit at a time and allocates several buffers, which takes seconds
 * for a large public list.
 */

import * as Digest from 'multiformats/hashes/digest'
import { hashFunctionOf, SHA2_256 } from '../dag/cids.ts'

export interface DoubleHash {
  readonly code: number
  /** The digest as a Latin-1 string. */
  readonly digest: string
}

const BASE58 = '123456789ABCDEFGHJKLMNPQRSTUVWXYZabcdefghijkmnopqrstuvwxyz'
const DIGITS = Uint8Array.from({ length: 128 }, (_, code) => BASE58.indexOf(String.fromCharCode(code)))
/** Shared buffer for decoding. It is large enough for 101 base 58 digits. */
const bytes = Buffer.alloc(76)
const words = new DataView(bytes.buffer, bytes.byteOffset)
const digestBytes = new Map<number, number>()

/**
 * Parses a double hash, which is either 64 hexadecimal digits or a multihash in base 58. Returns undefined if the text
 * is neither. The two forms cannot be confused, because no supported multihash is written as 64 base 58 digits that are
 * all hexadecimal.
 */
export function readDoubleHash(text: string): DoubleHash | undefined {
  if (text.length === 64 && /^[\da-f]+$/i.test(text))
    return { code: SHA2_256, digest: bytes.toString('latin1', 0, bytes.write(text, 'hex')) }
  if (!/^[2-9A-HJ-NP-Za-km-z][1-9A-HJ-NP-Za-km-z]{20,100}$/.test(text)) return undefined
  const start = decodeBase58(text)
  if (start === bytes.length - 34 && bytes[start] === SHA2_256 && bytes[start + 1] === 32)
    return { code: SHA2_256, digest: bytes.toString('latin1', start + 2) }
  try {
    const { code, size } = Digest.decode(bytes.subarray(start))
    const hash = hashFunctionOf(code)
    if (hash !== undefined && !digestBytes.has(code)) digestBytes.set(code, hash.digest(new Uint8Array()).length)
    return size === digestBytes.get(code) ? { code, digest: bytes.toString('latin1', bytes.length - size) } : undefined
  } catch {
    return undefined
  }
}

/**
 * Decodes base 58 into the end of the shared buffer `bytes`. It processes two digits at a time, because 58 * 58 times a
 * 16-bit word still fits into 31 bits.
 *
 * @returns the offset in `bytes` at which the decoded number begins
 */
function decodeBase58(text: string): number {
  let start = bytes.length
  for (let at = -(text.length % 2); at < text.length; at += 2) {
    let carry = (at < 0 ? 0 : 58 * DIGITS[text.charCodeAt(at)]!) + DIGITS[text.charCodeAt(at + 1)]!
    for (let word = bytes.length - 2; word >= start; word -= 2) {
      carry += 58 * 58 * words.getUint16(word)
      words.setUint16(word, carry)
      carry >>>= 16
    }
    if (carry === 0) continue
    start -= 2
    words.setUint16(start, carry)
  }
  return bytes[start] === 0 ? start + 1 : start
}
