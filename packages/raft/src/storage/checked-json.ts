/**
 * Small JSON files with a checksum, which people can read. The first member is a CRC-32 over the bytes of the second:
 * `{"crc32":"89abcdef","content":…}`. Used for the base of the log and the manifest of a snapshot.
 */

import { orUndefined } from '@quorate/base'
import { checksum } from './checksum.ts'

const prefixOf = (crc: number): string => `{"crc32":"${crc.toString(16).padStart(8, '0')}","content":`
const PREFIX_BYTES = prefixOf(0).length

/** @param content - plain JSON data */
export function encodeCheckedJson(content: unknown): Uint8Array {
  const body = Buffer.from(JSON.stringify(content))
  return Buffer.concat([Buffer.from(prefixOf(checksum(body, 0))), body, Buffer.from('}\n')])
}

/** @returns undefined if the file differs from what was written */
export function decodeCheckedJson(bytes: Uint8Array): unknown {
  if (bytes.length < PREFIX_BYTES + 2) return undefined
  const body = bytes.subarray(PREFIX_BYTES, bytes.length - 2)
  const text = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
  if (text.toString('latin1', 0, PREFIX_BYTES) !== prefixOf(checksum(body, 0))) return undefined
  if (text.toString('latin1', bytes.length - 2) !== '}\n') return undefined
  return orUndefined(() => JSON.parse(text.toString('utf8', PREFIX_BYTES, bytes.length - 2)))
}
