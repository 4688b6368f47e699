/**
 * Converts a CID to a string quickly. For a version 0 CID, the library's `toString` takes as long as sending a small
 * file, because it converts to base 58 one byte and one digit at a time.
 */

import { base32 } from 'multiformats/bases/base32'
import type { CID } from 'multiformats/cid'

const LETTERS = Buffer.from('123456789ABCDEFGHJKLMNPQRSTUVWXYZabcdefghijkmnopqrstuvwxyz')
const GROUP_DIGITS = 5
/**
 * The divisor that yields five base-58 digits at once. It is small enough that a remainder times 2^16 stays below 2^53,
 * and so is exact.
 */
const GROUP = 58 ** GROUP_DIGITS
const VERSION_0_BYTES = 34
const VERSION_0_DIGITS = 46

const words = new Uint16Array(VERSION_0_BYTES / 2)
const digits = Buffer.alloc(VERSION_0_DIGITS)
/** The last result, because the gateway asks for the same root again and again. */
let last: { readonly cid: CID; readonly text: string } | undefined

/** Returns the same string as `cid.toString()`, but is faster for version 0 CIDs. */
export function cidText(cid: CID): string {
  if (last?.cid !== cid) last = { cid, text: encode(cid) }
  return last.text
}

function encode(cid: CID): string {
  const { bytes } = cid
  // `toString` would remember each text in a weak map, which grows large with a million blocks.
  if (cid.version === 1) return base32.encode(bytes)
  if (bytes.length !== VERSION_0_BYTES || bytes[0] !== 0x12 || bytes[1] !== 0x20) return cid.toString()
  for (let at = 0; at < words.length; at++) words[at] = (bytes[2 * at]! << 8) | bytes[2 * at + 1]!
  for (let left = VERSION_0_DIGITS; left > 0; ) {
    let rest = 0
    for (let at = 0; at < words.length; at++) {
      const value = rest * 0x10000 + words[at]!
      const quotient = Math.floor(value / GROUP)
      words[at] = quotient
      rest = value - quotient * GROUP
    }
    for (let count = 0; count < GROUP_DIGITS && left > 0; count++) {
      digits[--left] = LETTERS[rest % 58]!
      rest = Math.floor(rest / 58)
    }
  }
  return digits.toString('latin1')
}
