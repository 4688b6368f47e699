/**
 * Removes the private keys of IPNS names from a flight record. A flight record is a recording of a Raft node's activity
 * for bug reports, and contains log entries. Called by `agent/flight-records.ts`.
 *
 * Each key is overwritten with zeros, followed by four bytes that are chosen to leave its CRC-32 unchanged. Every
 * checksum that covers the key therefore stays valid, and the record can still be replayed. The four bytes reveal no
 * more about the key than those checksums do.
 */

import { crc32 } from 'node:zlib'

/**
 * The encoded key types, as `stored-name.ts` writes them. In a record, the type is followed by the length of the key
 * and then by the key.
 */
const MARKS = ['\x07ed25519', '\x03rsa', '\x09secp256k1']
/** The first byte of a private key in libp2p's protobuf encoding. */
const KEY_START = 0x08
const MIN_KEY_BYTES = 32
const POLYNOMIAL = 0xedb88320

/**
 * Returns a copy of `frame` in which all private keys are overwritten.
 *
 * @param frame - bytes that contain complete log entries
 */
export function blankKeys(frame: Uint8Array): Uint8Array {
  const bytes = Buffer.from(frame)
  for (const mark of MARKS) {
    for (let at = bytes.indexOf(mark); at >= 0; at = bytes.indexOf(mark, at + 1)) {
      const [low = 0, high = 0] = bytes.subarray(at + mark.length)
      const start = at + mark.length + (low < 0x80 ? 1 : 2)
      const key = bytes.subarray(start, start + (low < 0x80 ? low : low - 0x80 + high * 0x80))
      if (key.length >= MIN_KEY_BYTES && key[0] === KEY_START) blank(key)
    }
  }
  return bytes
}

function blank(key: Buffer): void {
  // Run the CRC backwards by 32 bits, to find the last four bytes that give the zeroed key its original checksum.
  let register = ~crc32(key)
  for (let bit = 0; bit < 32; bit++) register = register < 0 ? ((register ^ POLYNOMIAL) << 1) | 1 : register << 1
  const last = key.length - 4
  key.fill(0)
  key.writeInt32LE(register ^ ~crc32(key.subarray(0, last)), last)
}
