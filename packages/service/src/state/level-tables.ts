/**
 * Verifies the checksums in the tables of a LevelDB database. LevelDB writes them, but its binding for Node has no option to compare them. A flipped bit in a
 * key of the pinset would then look like an unpin. Used by `state-store.ts` and the tracker's store.
 *
 * A table ends with a footer that locates two indexes, which locate its filter and its blocks of data. Each block is followed by a byte for its compression and
 * by its CRC-32C.
 */

import { readdir, readFile } from 'node:fs/promises'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { ByteReader, MalformedError } from '@quorate/base'
import type { LevelDatastore } from 'datastore-level'
import { openLevelStore } from './level-store.ts'

const FOOTER_BYTES = 48
const MAGIC = 0xdb4775248b80fb57n
const TRAILER_BYTES = 5
const MASK_DELTA = 0xa282ead8
/** A table of this size loads the native checksum, which takes 6 MB of memory. */
const LARGE_TABLE_BYTES = 1024 * 1024

type Crc32c = (bytes: Uint8Array) => number

/** A table does not match its checksums. The other records of the database can still be read. */
export class DamagedTableError extends MalformedError {}

/** Opens a database after it has read all of its tables. @throws {DamagedTableError} @throws {Error} as `openLevelStore` */
export async function openVerifiedStore(folder: string): Promise<LevelDatastore> {
  // Before the start, because a compaction gives damaged records new checksums.
  const suspects: string[] = []
  for (const name of (await readdir(folder).catch(ifMissing([]))).filter((each) => each.endsWith('.ldb')))
    if (!(await isIntact(join(folder, name)))) suspects.push(name)
  const store = await openLevelStore(folder)
  try {
    // A crash leaves unfinished tables. They are not part of the database, and a new table may have taken the name.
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

const ifMissing =
  <T>(value: T) =>
  (error: NodeJS.ErrnoException): T => {
    if (error.code === 'ENOENT' || error.code === 'EIO') return value
    throw error
  }

async function isIntact(path: string): Promise<boolean> {
  const table = await readFile(path).catch(ifMissing(undefined))
  return table !== undefined && isIntactTable(table)
}

export function isIntactTable(table: Buffer): boolean {
  if (table.length < FOOTER_BYTES || table.readBigUInt64LE(table.length - 8) !== MAGIC) return false
  const checksumOf = table.length < LARGE_TABLE_BYTES ? crc32c : fastestCrc32c()
  /** Returns the block whose position comes next in `handles`; undefined if it is compressed. */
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

function crc32c(bytes: Uint8Array): number {
  let crc = -1
  for (const byte of bytes) crc = CRC_TABLE[(crc ^ byte) & 0xff]! ^ (crc >>> 8)
  return ~crc >>> 0
}

/** The package is optional, because it has native code only for common systems. */
function fastestCrc32c(): Crc32c {
  try {
    return (createRequire(import.meta.url)('@node-rs/crc32') as typeof import('@node-rs/crc32')).crc32c
  } catch {
    return crc32c
  }
}
