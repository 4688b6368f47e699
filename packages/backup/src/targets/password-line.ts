/**
 * Turns the first line of a password file into text. Existing backups are encrypted with the result, so it must stay
 * the same for any bytes, also for a file from `/dev/urandom`. Therefore this file does not use `decodeText`, which
 * refuses some files.
 */

import { isUtf8 } from 'node:buffer'

const isLineEnd = (byte: number): boolean => byte === 0x0a || byte === 0x0d

/** Recognizes UTF-16 by its byte order mark, or by the zero bytes in the ASCII characters of the first line. */
function utf16Of(bytes: Uint8Array): 'utf-16le' | 'utf-16be' | undefined {
  const [first, second] = bytes
  if (first === 0xff && second === 0xfe) return 'utf-16le'
  if (first === 0xfe && second === 0xff) return 'utf-16be'
  const head = bytes.subarray(0, 256)
  const lineEnd = head.findIndex(isLineEnd)
  const pairs = Math.min(head.length, lineEnd < 0 ? head.length : lineEnd + 2) >> 1
  let balance = 0
  for (let at = 0; at < 2 * pairs; at += 2) {
    const isSurrogate = (bytes[at]! | bytes[at + 1]!) >> 3 === 0xd8 >> 3
    if (!isSurrogate) balance += Number(bytes[at + 1] === 0) - Number(bytes[at] === 0)
  }
  if (Math.abs(balance) <= pairs / 8) balance = Number(second === 0) - Number(first === 0)
  return balance === 0 || pairs === 0 ? undefined : balance > 0 ? 'utf-16le' : 'utf-16be'
}

const firstLine = (bytes: Uint8Array, encoding = 'utf-8'): string =>
  new TextDecoder(encoding).decode(bytes).split(/[\r\n]/, 1)[0]!

export function passwordLine(bytes: Uint8Array): string {
  const utf16 = utf16Of(bytes)
  if (utf16 !== undefined || isUtf8(bytes)) return firstLine(bytes, utf16)
  const body = bytes.subarray(bytes[0] === 0xef && bytes[1] === 0xbb && bytes[2] === 0xbf ? 3 : 0)
  const [line, guess] = [firstLine(body), firstLine(body, 'windows-1252')]
  // The three characters are the bytes of a literal U+FFFD, which is no sign of invalid UTF-8.
  return line.includes('\ufffd') && !guess.includes('ï¿½') ? guess : line
}
