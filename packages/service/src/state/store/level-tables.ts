/**
 * Verifies the checksums in the table files of a LevelDB database. LevelDB writes these checksums, but its Node binding
 * has no option to verify them. Without this check, a flipped bit in a key of the pinset would look like an unpin. Used
 * by `state-store.ts` and `pins/tracker/operation-store.ts`.
 *
 * A table ends with a footer that points to two index blocks. One index points to the table's filter, and the other to
 * its data blocks. Each block is followed by one byte for its compression type and by its CRC-32C.
 */

import { open, readdir } from 'node:fs/promises'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { ByteReader, MalformedError, orUndefined } from '@quorate/base'
import type { LevelDatastore } from 'datastore-level'
import { openLevelStore } from './level-store.ts'

const FOOTER_BYTES = 48
const MAGIC = 0xdb4775248b80fb57n
const TRAILER_BYTES = 5
const MASK_DELTA = 0xa282ead8
/**
 * Tables of at least this size are checked with the native CRC-32C module. Smaller tables are not worth the 6 MB of
 * memory that loading it takes.
 */
const LARGE_TABLE_BYTES = 1024 * 1024

type Crc32c = (bytes: Uint8Array) => number

/** A table does not match its checksums. The other records of the database can still be read. */
export class DamagedTableError extends MalformedError {}

/**
 * Verifies the checksums of all tables of a database, and opens it.
 *
 * @throws {DamagedTableError} if a table that the database uses is damaged
 * @throws {Error} the errors of `openLevelStore`
 */
export async function openVerifiedStore(folder: string): Promise<LevelDatastore> {
  // Check before opening the database, because a compaction would give damaged records new, valid checksums.
  const suspects: string[] = []
  const isIntact = createTableCheck()
  for (const name of (await readdir(folder).catch(ifMissing([]))).filter((each) => each.endsWith('.ldb')))
    if (!(await isIntact(join(folder, name)))) suspects.push(name)
  const store = await openLevelStore(folder)
  try {
    // A crash can leave unfinished tables, which are not part of the database. So a suspect matters only if LevelDB
    // uses it. It is read again, because a new table may have reused the file name.
    const used = (store.db as unknown as { getProperty(name: string): string }).getProperty('leveldb.sstables')
    for (const name of suspects) {
      const path = join(folder, name)
      if (used.includes(`\n ${Number.parseInt(name, 10)}:`) && !(await isIntact(path)))
        throw new DamagedTableError(`${path} does not match its checksums`)
    }
    return store
  } catch (error) {
    await store.close()
    throw error
  }
}

/** Returns a handler for `catch` that tolerates a missing file, and one on a bad sector (`EIO`). */
export const ifMissing =
  <T>(value: T) =>
  (error: NodeJS.ErrnoException): T => {
    if (error.code === 'ENOENT' || error.code === 'EIO') return value
    throw error
  }

/**
 * Returns a function that checks one table file at a time. It reads all files into the same buffer, because the process
 * would keep much of the memory of hundreds of separate ones.
 */
function createTableCheck(): (path: string) => Promise<boolean> {
  let buffer = Buffer.alloc(0)
  const read = async (path: string): Promise<Buffer> => {
    await using file = await open(path)
    const { size } = await file.stat()
    if (size > buffer.length) buffer = Buffer.allocUnsafeSlow(2 * size)
    let length = 0
    while (length < size) {
      const { bytesRead } = await file.read(buffer, length, size - length)
      if (bytesRead === 0) break
      length += bytesRead
    }
    return buffer.subarray(0, length)
  }
  return async (path) => {
    const table = await read(path).catch(ifMissing(undefined))
    return table !== undefined && isIntactTable(table)
  }
}

export function isIntactTable(table: Buffer): boolean {
  if (table.length < FOOTER_BYTES || table.readBigUInt64LE(table.length - 8) !== MAGIC) return false
  const checksumOf = table.length < LARGE_TABLE_BYTES ? crc32c : fastestCrc32c()
  /**
   * Verifies the block whose offset and length come next in `handles`. Returns the block, or undefined if it is
   * compressed.
   */
  const verified = (handles: ByteReader): Buffer | undefined => {
    const start = handles.varint()
    const end = start + handles.varint()
    if (end + TRAILER_BYTES > table.length) throw new MalformedError('a block lies outside the table')
    const crc = checksumOf(table.subarray(start, end + 1))
    if (table.readUInt32LE(end + 1) !== (((crc >>> 15) | (crc << 17)) + MASK_DELTA) >>> 0)
      throw new MalformedError('a block does not match its checksum')
    return table[end] === 0 ? table.subarray(start, end) : undefined
  }
  try {
    const footer = new ByteReader(table.subarray(-FOOTER_BYTES))
    for (const index of [verified(footer), verified(footer)]) {
      if (index === undefined) continue
      const restartCount = index.readUInt32LE(index.length - 4)
      const entries = new ByteReader(index.subarray(0, index.length - 4 * (restartCount + 1)))
      while (entries.remaining > 0) {
        const [, keyBytes, valueBytes] = [entries.varint(), entries.varint(), entries.varint()]
        entries.skip(keyBytes)
        verified(new ByteReader(entries.raw(valueBytes)))
      }
    }
    return true
  } catch (error) {
    if (error instanceof MalformedError) return false
    throw error
  }
}

const CRC_TABLE = Uint32Array.from({ length: 256 }, (_value, byte) => {
  let crc = byte
  for (let bit = 0; bit < 8; bit++) crc = crc & 1 ? (crc >>> 1) ^ 0x82f63b78 : crc >>> 1
  return crc
})

/** LevelDB uses the Castagnoli polynomial, and `zlib` has only the IEEE polynomial. */
function crc32c(bytes: Uint8Array): number {
  let crc = -1
  for (const byte of bytes) crc = CRC_TABLE[(crc ^ byte) & 0xff]! ^ (crc >>> 8)
  return ~crc >>> 0
}

/**
 * Returns the native CRC-32C function, or the JavaScript one as a fallback. The native package is optional, because it
 * has binaries only for common systems.
 */
function fastestCrc32c(): Crc32c {
  const load = () => createRequire(import.meta.url)('@node-rs/crc32') as typeof import('@node-rs/crc32')
  return orUndefined(load)?.crc32c ?? crc32c
}
