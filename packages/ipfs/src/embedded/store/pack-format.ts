/**
 * The format of the files that contain blocks, and of the location of a block. `pack-buffer.ts` writes the records.
 *
 * A record in a pack, little endian: length of the bytes (4), CRC-32 of the bytes (4), length of the multihash (1), multihash, bytes. A
 * location has 4 bytes each for the pack, the offset of the block, its length and its CRC-32.
 *
 * Packs of earlier releases also contain padding: records with a multihash of one byte and a wrong checksum, which readers skip. The last record may be a table (`pack-tables.ts`).
 */

import { checksumOf } from './checksum.ts'
import { directIo } from './disk-io.ts'

/** The size of a record without its multihash and its bytes. */
export const HEADER_BYTES = 9
export const PLACE_BYTES = 16
/** What a table and padding have in the place of a multihash. */
export const TABLE_KEY = 'T'
export const PADDING_KEY = '\0'

/** The location of a block. */
export interface Place {
  readonly pack: number
  readonly offset: number
  readonly bytes: number
  readonly checksum: number
}

/** Returns the part of a record before its bytes. @param key - the `blockKey` */
export function encodeHeader(key: string, bytes: number, checksum: number): Uint8Array {
  const header = Buffer.allocUnsafe(HEADER_BYTES + key.length)
  header.writeUInt32LE(bytes, 0)
  header.writeUInt32LE(checksum, 4)
  header[8] = key.length
  header.write(key, HEADER_BYTES, 'latin1')
  return header
}

/** Returns undefined if the bytes are damaged or missing. */
export function readBlock(file: number, { offset, bytes, checksum }: Place, io = directIo): Uint8Array | undefined {
  const data = io.read(file, bytes, offset)
  return data.length === bytes && checksumOf(data) === checksum ? data : undefined
}

export const isSamePlace = (a: Place | undefined, b: Place): boolean =>
  a?.pack === b.pack && a.offset === b.offset && a.bytes === b.bytes && a.checksum === b.checksum

export function encodePlace({ pack, offset, bytes, checksum }: Place): Uint8Array {
  const value = Buffer.allocUnsafe(PLACE_BYTES)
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
