/**
 * Defines the format of packs, which are the files that contain blocks, and the encoding of a block's location in the
 * index. All numbers are little endian. `pack-buffer.ts` writes the records.
 *
 * A pack is a sequence of records. Each record consists of the length of the block (4 bytes), the CRC-32 of the block
 * (4 bytes), the length of the multihash (1 byte), the multihash, and the block. A location consists of 4 bytes each
 * for the pack number, the offset of the block, its length and its CRC-32.
 *
 * The last record of a pack may be a table of its blocks (`pack-tables.ts`). Packs from earlier releases also contain
 * padding, which readers skip: records with a one-byte multihash and a wrong checksum.
 */

import { checksumOf } from './checksum.ts'
import { directIo } from './disk-io.ts'

/** The size of a record without its multihash and its block. */
export const HEADER_BYTES = 9
export const PLACE_BYTES = 16
/** Table records and padding records have one of these keys instead of a multihash. */
export const TABLE_KEY = 'T'
export const PADDING_KEY = '\0'

/** The location of a block. */
export interface Place {
  readonly pack: number
  readonly offset: number
  readonly bytes: number
  readonly checksum: number
}

/**
 * Encodes the part of a record that precedes the block: the header and the multihash.
 *
 * @param key - the `blockKey` of the block
 */
export function encodeHeader(key: string, bytes: number, checksum: number): Uint8Array {
  const header = Buffer.allocUnsafe(HEADER_BYTES + key.length)
  header.writeUInt32LE(bytes, 0)
  header.writeUInt32LE(checksum, 4)
  header[8] = key.length
  header.write(key, HEADER_BYTES, 'latin1')
  return header
}

/** Reads a block from an open pack and verifies its checksum. Returns undefined if the bytes are damaged or missing. */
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
