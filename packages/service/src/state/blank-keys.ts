/**
 * Removes the private keys of names from a flight record, which contains log entries and is meant for bug reports. Called by `agent/server/raft-node.ts`.
 *
 * A key is replaced by zeros and four bytes that give the same CRC-32. So every checksum around it stays valid, and the record can be replayed. The four
 * bytes say no more about the key than those checksums do.
 */

import { crc32 } from 'node:zlib'

/** The type of a key as `stored-name.ts` writes it. The length of the key and the key follow. */
const MARKS = ['\x07ed25519', '\x03rsa', '\x09secp256k1']
/** The first byte of a libp2p protobuf. */
const KEY_START = 0x08
const MIN_KEY_BYTES = 32
const POLYNOMIAL = 0xedb88320

/** @param frame - contains whole log entries. It is not changed */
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
  // Runs the register of the CRC back over the last four bytes.
  let register = ~crc32(key)
  for (let bit = 0; bit < 32; bit++) register = register < 0 ? ((register ^ POLYNOMIAL) << 1) | 1 : register << 1
  const last = key.length - 4
  key.fill(0)
  key.writeInt32LE(register ^ ~crc32(key.subarray(0, last)), last)
}
