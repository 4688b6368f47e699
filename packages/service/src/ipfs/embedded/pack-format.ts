/**
 * The format of the files that contain blocks, and of the location of a block. Used by `block-store.ts`.
 *
 * A record in a pack, little endian: length of the bytes (4), CRC-32 of the bytes (4), length of the multihash (1), multihash, bytes. A
 * location has 4 bytes each for the pack, the offset of the block, its length and its CRC-32.
 */

import { readSync, writevSync } from 'node:fs'
import { crc32 } from 'node:zlib'

/** The size of a record without its multihash and its bytes. */
export const HEADER_BYTES = 9

/** The location of a block. */
export interface Place {
  readonly pack: number
  readonly offset: number
  readonly bytes: number
  readonly checksum: number
}

/**
 * @param blocks - by `blockKey`
 * @param start - the offset in the pack at which the caller writes `parts`
 * @returns the buffers to write, the key and encoded location of each block, and the offset after the last record
 */
export function encodeRecords(blocks: ReadonlyMap<string, Uint8Array>, pack: number, start: number) {
  const places: [string, Uint8Array][] = []
  const parts: Uint8Array[] = []
  let end = start
  for (const [key, bytes] of blocks) {
    const checksum = crc32(bytes)
    const header = Buffer.allocUnsafe(HEADER_BYTES + key.length)
    header.writeUInt32LE(bytes.byteLength, 0)
    header.write(key, HEADER_BYTES, 'latin1')
    header.writeUInt32LE(checksum, 4)
    header[8] = key.length
    parts.push(header, bytes)
    const offset = end + header.length
    places.push([key, encodePlace({ pack, offset, bytes: bytes.byteLength, checksum })])
    end = offset + bytes.byteLength
  }
  return { parts, places, end }
}

/** Returns undefined if the bytes are damaged or missing. */
export function readBlock(file: number, { offset, bytes, checksum }: Place): Uint8Array | undefined {
  const data = Buffer.allocUnsafeSlow(bytes)
  for (let at = 0; at < bytes; ) {
    const count = readSync(file, data, at, bytes - at, offset + at)
    if (count === 0) return undefined
    at += count
  }
  return crc32(data) === checksum ? data : undefined
}

/** Yields the location of each block in a pack, damaged ones included, up to the first record that cannot be read. */
export function* recordsOf(pack: number, file: number, packBytes: number): Generator<[key: string, Place]> {
  const header = Buffer.alloc(HEADER_BYTES + 255)
  for (let start = 0; start < packBytes; ) {
    const read = readSync(file, header, 0, header.length, start)
    const [bytes, checksum, length] = [header.readUInt32LE(0), header.readUInt32LE(4), header.readUInt8(8)]
    const offset = start + HEADER_BYTES + length
    if (length === 0 || read < HEADER_BYTES + length || offset + bytes > packBytes) return
    yield [header.toString('latin1', HEADER_BYTES, HEADER_BYTES + length), { pack, offset, bytes, checksum }]
    start = offset + bytes
  }
}

/** The maximum number of buffers that Linux accepts in one write. */
const MAX_BUFFERS = 1024

/** Writes all parts at the offset `start`, also if the system accepts only some bytes at a time. Does not sync. */
export function writeFully(file: number, parts: readonly Uint8Array[], start: number): void {
  let at = start
  for (let first = 0; first < parts.length; first += MAX_BUFFERS) {
    let rest = parts.slice(first, first + MAX_BUFFERS)
    while (rest.length > 0) {
      let written = writevSync(file, rest, at)
      at += written
      let whole = 0
      while (whole < rest.length && written >= (rest[whole] as Uint8Array).byteLength) {
        written -= (rest[whole] as Uint8Array).byteLength
        whole++
      }
      rest = rest.slice(whole)
      if (rest[0] !== undefined && written > 0) rest[0] = rest[0].subarray(written)
    }
  }
}

export function encodePlace({ pack, offset, bytes, checksum }: Place): Uint8Array {
  const value = Buffer.allocUnsafe(16)
  value.writeUInt32LE(pack, 0)
  value.writeUInt32LE(offset, 4)
  value.writeUInt32LE(bytes, 8)
  value.writeUInt32LE(checksum, 12)
  return value
}

export function decodePlace(value: Uint8Array): Place {
  const view = new DataView(value.buffer, value.byteOffset, value.byteLength)
  return {
    pack: view.getUint32(0, true),
    offset: view.getUint32(4, true),
    bytes: view.getUint32(8, true),
    checksum: view.getUint32(12, true)
  }
}
