/**
 * Converts file names between bytes and strings without loss. A file name need not be valid UTF-8. Each byte that is
 * not part of a valid character is represented in the string by the lone surrogate U+DC00 + byte. Valid UTF-8 never
 * decodes to a lone surrogate, so the conversion is reversible.
 *
 * @see https://peps.python.org/pep-0383/
 */

import { isUtf8 } from 'node:buffer'

const ESCAPE = 0xdc00

/** Decodes a file name. Bytes that are not valid UTF-8 become lone surrogates. */
export function nameOfBytes(bytes: Buffer): string {
  if (isUtf8(bytes)) return bytes.toString()
  const pieces: string[] = []
  for (let at = 0; at < bytes.length; ) {
    const first = bytes[at]!
    const length = first < 0xc0 ? 1 : first < 0xe0 ? 2 : first < 0xf0 ? 3 : 4
    const isCharacter = first < 0x80 || (length > 1 && isUtf8(bytes.subarray(at, at + length)))
    pieces.push(isCharacter ? bytes.toString('utf8', at, at + length) : String.fromCharCode(ESCAPE + first))
    at += isCharacter ? length : 1
  }
  return pieces.join('')
}

/** Encodes a file name. This is the inverse of `nameOfBytes`. */
export function bytesOfName(name: string): Buffer {
  if (name.isWellFormed()) return Buffer.from(name)
  const pieces = name.split(/([\udc80-\udcff]+)/u)
  // Encoding as Latin-1 keeps the low byte of each code unit, which turns a lone surrogate back into its byte.
  return Buffer.from(
    pieces.map((piece, at) => (at % 2 === 0 ? Buffer.from(piece).toString('latin1') : piece)).join(''),
    'latin1'
  )
}

/** Replaces each `%XX` with its byte. */
export function unescapeName(name: string): string {
  const bytes = bytesOfName(name)
    .toString('latin1')
    .replace(/%([\da-f]{2})/gi, (_escape, hex: string) => String.fromCharCode(Number.parseInt(hex, 16)))
  return nameOfBytes(Buffer.from(bytes, 'latin1'))
}

/** Like `encodeURIComponent`, but also accepts a name that contains bytes that are not valid UTF-8. */
export function escapeName(name: string): string {
  if (name.isWellFormed()) return encodeURIComponent(name)
  return bytesOfName(name)
    .toString('latin1')
    .replace(/[^\w.!~*'()-]/g, (byte) => `%${Buffer.from(byte, 'latin1').toString('hex').toUpperCase()}`)
}
