/**
 * A fast conversion between text and bytes for the most common CIDs, called *plain* here. A plain CID either has
 * version 0, or has version 1, is written in base32, and uses one byte each for its codec, hash function and digest
 * length. This code is ten times as fast as the `CID` class of `multiformats`, which matters because every pin in a
 * list or in the log is converted. `identifiers.ts` uses that library for all other CIDs.
 */

const LETTER_B = 0x62
const VERSION = 1
/** The bytes before the digest: one each for the version, codec, hash function and digest length. */
const HEAD_BYTES = 4

const alphabet = Uint8Array.from('abcdefghijklmnopqrstuvwxyz234567', (letter) => letter.charCodeAt(0))
const values = new Int8Array(128).fill(-1)
for (const [value, code] of alphabet.entries()) values[code] = value

const isPlain = (bytes: Uint8Array): boolean =>
  bytes[0] === VERSION &&
  bytes[1]! < 0x80 &&
  bytes[2]! < 0x80 &&
  bytes[3]! < 0x80 &&
  bytes[3] === bytes.length - HEAD_BYTES

/** The last converted CID. When a pin is added, the same CID is converted several times in a row. */
let last: { readonly text: string; readonly bytes: Uint8Array } | undefined

/**
 * Decodes a plain CID in canonical form, and returns undefined for any other text. The returned bytes are cached and
 * must not be modified.
 */
export function plainCidToBytes(text: string): Uint8Array | undefined {
  if (text === last?.text) return last.bytes
  const bytes = text.length === V0_LETTERS && text.startsWith('Qm') ? decodeV0(text) : decode(text)
  if (bytes !== undefined) last = { text, bytes }
  return bytes
}

function decode(text: string): Uint8Array | undefined {
  if (text.charCodeAt(0) !== LETTER_B) return undefined
  const bytes = new Uint8Array(Math.floor(((text.length - 1) * 5) / 8))
  let length = 0
  let bits = 0
  let buffer = 0
  for (let at = 1; at < text.length; at++) {
    const value = values[text.charCodeAt(at)] ?? -1
    if (value < 0) return undefined
    buffer = (buffer << 5) | value
    bits += 5
    if (bits < 8) continue
    bits -= 8
    bytes[length++] = buffer >> bits
    buffer &= (1 << bits) - 1
  }
  // In canonical base32, fewer than five bits are left over, and they are all zero.
  return bits < 5 && buffer === 0 && isPlain(bytes) ? bytes : undefined
}

/**
 * Reusable arrays of character codes, indexed by the CID's length in bytes. Allocating a new array for each CID of a
 * long list would create a lot of garbage.
 */
const lastLetters: number[][] = []

/** Encodes a plain CID as text, and returns undefined for any other bytes. */
export function plainCidToText(bytes: Uint8Array): string | undefined {
  if (!isPlain(bytes)) return isV0(bytes) ? encodeV0(bytes) : undefined
  lastLetters[bytes.length] ??= new Array<number>(1 + Math.ceil((bytes.length * 8) / 5)).fill(LETTER_B)
  const letters = lastLetters[bytes.length]!
  let length = 1
  let at = 0
  // Encode five bytes as eight letters at a time. This is twice as fast as the loop below, which encodes the remaining
  // bytes.
  for (; at + 5 <= bytes.length; at += 5) {
    setFour(letters, length, (bytes[at]! << 12) | (bytes[at + 1]! << 4) | (bytes[at + 2]! >> 4))
    setFour(letters, length + 4, ((bytes[at + 2]! & 0xf) << 16) | (bytes[at + 3]! << 8) | bytes[at + 4]!)
    length += 8
  }
  let bits = 0
  let buffer = 0
  for (; at < bytes.length; at++) {
    buffer = (buffer << 8) | bytes[at]!
    bits += 8
    while (bits >= 5) {
      bits -= 5
      letters[length++] = alphabet[buffer >> bits]!
      buffer &= (1 << bits) - 1
    }
  }
  if (bits > 0) letters[length] = alphabet[buffer << (5 - bits)]!
  // `letters` is a plain array, because passing a plain array as arguments is ten times as fast as passing other
  // iterables.
  return String.fromCharCode.apply(undefined, letters)
}

/** Encodes the 20 bits in `bits` as four letters, starting at position `at`. */
function setFour(letters: number[], at: number, bits: number): void {
  letters[at] = alphabet[bits >> 15]!
  letters[at + 1] = alphabet[(bits >> 10) & 0x1f]!
  letters[at + 2] = alphabet[(bits >> 5) & 0x1f]!
  letters[at + 3] = alphabet[bits & 0x1f]!
}

/** A CID of version 0 is a SHA-256 multihash, written as one number in base 58. */
const V0_BYTES = 34
const V0_LETTERS = 46
const isV0 = (bytes: Uint8Array): boolean => bytes.length === V0_BYTES && bytes[0] === 0x12 && bytes[1] === 0x20

const BASE58 = '123456789ABCDEFGHJKLMNPQRSTUVWXYZabcdefghijkmnopqrstuvwxyz'
const base58Values = Int8Array.from({ length: 128 }, (_, code) => BASE58.indexOf(String.fromCharCode(code)))
/** The number that is being converted, least significant group first. A group has 16 bits, or three letters. */
const groups = new Int32Array(V0_BYTES / 2)
const THREE_LETTERS = 58 * 58 * 58
const v0Letters = new Array<number>(V0_LETTERS).fill(0)

function decodeV0(text: string): Uint8Array | undefined {
  groups.fill(0)
  for (let at = 0; at < V0_LETTERS; at += 2) {
    const high = base58Values[text.charCodeAt(at)] ?? -1
    const low = base58Values[text.charCodeAt(at + 1)] ?? -1
    if (high < 0 || low < 0) return undefined
    // Nothing is carried out of the last group, because 46 letters have fewer than 272 bits.
    for (let group = 0, carry = 58 * high + low; group < groups.length; group++) {
      carry += groups[group]! * 58 * 58
      groups[group] = carry & 0xffff
      carry >>= 16
    }
  }
  const bytes = new Uint8Array(V0_BYTES)
  for (let at = 0; at < V0_BYTES; at++) bytes[V0_BYTES - 1 - at] = groups[at >> 1]! >> (8 * (at & 1))
  return isV0(bytes) ? bytes : undefined
}

function encodeV0(bytes: Uint8Array): string {
  let used = 0
  for (let at = 0; at < V0_BYTES; at++) {
    let carry = bytes[at]!
    for (let group = 0; group < used; group++) {
      carry += groups[group]! << 8
      groups[group] = carry % THREE_LETTERS
      carry = (carry / THREE_LETTERS) | 0
    }
    if (carry > 0) groups[used++] = carry
  }
  for (let at = 0, rest = 0; at < V0_LETTERS; at++) {
    rest = at % 3 === 0 ? groups[at / 3]! : (rest / 58) | 0
    v0Letters[V0_LETTERS - 1 - at] = BASE58.charCodeAt(rest % 58)
  }
  return String.fromCharCode.apply(undefined, v0Letters)
}
