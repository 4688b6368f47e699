/**
 * Finds the intact blocks in a pack by reading the file, without relying on the index. Called by `pack-adoption.ts` and
 * `pack-listing.ts`.
 *
 * After a damaged header, the start of the next record is unknown. The scan then tries every following offset, so that
 * the blocks after the damage are not lost. The content of a block can look like a record, so a block is only accepted
 * if it matches its hash.
 */

import { orUndefined } from '@quorate/base'
import type { CID } from 'multiformats/cid'
import { MAX_BLOCK_BYTES, matchesCid, rawCidOf } from '../../dag/cids.ts'
import { type DiskIo, directIo } from './disk-io.ts'
import { HEADER_BYTES, PADDING_KEY, type Place, readBlock, TABLE_KEY } from './pack-format.ts'

const LONGEST_HEADER_BYTES = HEADER_BYTES + 255
const WINDOW_BYTES = 8192

export interface PackRecord {
  /** The `blockKey` of the block. */
  readonly key: string
  readonly place: Place
  /** The content of the block. Undefined if the record was already indexed and therefore not read. */
  readonly bytes: Uint8Array | undefined
}

export interface ScanInit {
  readonly pack: number
  /** File descriptor of the pack, open for reading. */
  readonly file: number
  /** Makes the file calls for the pack's disk. */
  readonly io?: DiskIo
  readonly start: number
  readonly end: number
  /** Whether the index has exactly this location for the block. */
  readonly isKnown: (key: string, place: Place) => boolean
}

/** Converts a `blockKey` into a CID with the codec `raw`. Returns undefined if the key is not a valid multihash. */
export function cidOfKey(key: string): CID | undefined {
  return orUndefined(() => rawCidOf(Buffer.from(key, 'latin1')))
}

/**
 * Yields the intact records of a pack. Yields `damage` at the first byte that belongs to no record, and again for every
 * `WINDOW_BYTES` of such bytes, so that the caller can pause.
 */
export function* scanPack(init: ScanInit): Generator<PackRecord | 'damage'> {
  const { pack, file, end, isKnown, io = directIo } = init
  const window = Buffer.alloc(WINDOW_BYTES)
  let windowStart = Number.NEGATIVE_INFINITY
  const headerAt = (start: number): Omit<PackRecord, 'bytes'> | undefined => {
    if (start < windowStart || start + LONGEST_HEADER_BYTES > windowStart + WINDOW_BYTES) {
      window.fill(0, io.read(file, WINDOW_BYTES, start).copy(window))
      windowStart = start
    }
    const at = start - windowStart
    const [bytes, keyBytes] = [window.readUInt32LE(at), window.readUInt8(at + 8)]
    const offset = start + HEADER_BYTES + keyBytes
    if (keyBytes === 0 || (keyBytes > 1 && bytes > MAX_BLOCK_BYTES) || offset + bytes > end) return undefined
    const key = window.toString('latin1', at + HEADER_BYTES, at + HEADER_BYTES + keyBytes)
    return { key, place: { pack, offset, bytes, checksum: window.readUInt32LE(at + 4) } }
  }
  const recordAt = (start: number): PackRecord | undefined => {
    const header = headerAt(start)
    const cid = header && header.key.length > 1 ? cidOfKey(header.key) : undefined
    if (header === undefined || cid === undefined) return undefined
    if (isKnown(header.key, header.place)) return { ...header, bytes: undefined }
    const bytes = readBlock(file, header.place, io)
    return bytes !== undefined && matches(cid, bytes) ? { ...header, bytes } : undefined
  }
  /** If an intact table or padding record begins at `start`, returns the location of its content. */
  const fillerAt = (start: number): Place | undefined => {
    const header = headerAt(start)
    if (header?.key !== TABLE_KEY && header?.key !== PADDING_KEY) return undefined
    const { key, place } = header
    return readBlock(file, key === TABLE_KEY ? place : { ...place, checksum: ~place.checksum >>> 0 }, io) && place
  }
  let skippedBytes = 0
  for (let { start } = init; start < end; ) {
    const record = recordAt(start)
    if (record !== undefined) yield record
    // After damage, do not skip tables or padding. The scan may be inside a block whose content only looks like such a
    // record.
    const place = record?.place ?? (skippedBytes === 0 ? fillerAt(start) : undefined)
    if (place === undefined && skippedBytes++ % WINDOW_BYTES === 0) yield 'damage'
    start = place === undefined ? start + 1 : place.offset + place.bytes
  }
}

/** Whether the bytes match the hash in the CID. Undefined if the hash function is unknown. */
const matches = (cid: CID, bytes: Uint8Array): boolean | undefined => orUndefined(() => matchesCid(cid, bytes))
