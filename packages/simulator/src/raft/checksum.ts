/**
 * CRC-32 for simulated entries, with the same result as the real checksum. Entries here have a few dozen bytes; for
 * these a table in JavaScript is several times faster than a call into zlib. Used by the core and the judges, except in
 * the full mode.
 */

import type { Checksum } from '../../../raft/src/core/types.ts'

const POLYNOMIAL = 0xedb8_8320

const TABLE = Int32Array.from({ length: 256 }, (_, byte) => {
  let remainder = byte
  for (let bit = 0; bit < 8; bit++) remainder = remainder & 1 ? (remainder >>> 1) ^ POLYNOMIAL : remainder >>> 1
  return remainder
})

export const checksum: Checksum = (bytes, seed) => {
  let crc = ~seed
  for (let i = 0; i < bytes.length; i++) crc = (TABLE[(crc ^ (bytes[i] as number)) & 0xff] as number) ^ (crc >>> 8)
  return ~crc >>> 0
}
