/**
 * Reads and encodes the table at the end of a pack, which lists the pack's blocks. `pack-sealer.ts` appends it. With a
 * table, rebuilding the index, compaction and the scrub do not have to scan the pack
 * (`docs/decisions/0057-tables-in-packs.md`).
 *
 * A table is a record with the key `T`. That key is not a multihash, so all code that reads blocks skips the record.
 * Its content is as follows, in little endian and with sizes in bytes:
 *
 * - for each block: length of the multihash (1), multihash, offset (4), length (4), CRC-32 (4), codec of its leaf note
 *   or 0 (2)
 * - at the end: whether the list is complete (1), the size of the whole record (4), and an HMAC-SHA256 (32)
 *
 * A checksum would not be enough, because a pack without a table ends with a user's content, which can be crafted to
 * look like a table. The HMAC also covers the pack number and the offset of the table. Its key is stored in the file
 * `tables.key`.
 */

import { createHmac, randomBytes } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { errorCode, freeBytes, mappedBuffer } from '@quorate/base'
import { replaceFile } from '@quorate/base/disk'
import type { BlockIndex, Change } from './block-index.ts'
import { checksumOf } from './checksum.ts'
import { isReadFailure } from './disk-faults.ts'
import type { PackFiles } from './pack-files.ts'
import { encodeHeader, HEADER_BYTES, type Place, TABLE_KEY } from './pack-format.ts'

/**
 * Index key prefix, followed by a pack number. The value is the start and end offset of the pack's table. It is only a
 * hint that saves reading the pack, and does not prove that the table is valid.
 */
export const TABLE_PREFIX = '/table/'
const KEY_BYTES = 32
const MAC_BYTES = 32
const HEAD_BYTES = HEADER_BYTES + TABLE_KEY.length
const TAIL_BYTES = 5 + MAC_BYTES
/** The size of a table entry without its multihash. */
const ENTRY_BYTES = 15

export interface PackEntry {
  /** The `blockKey` of the block. */
  readonly key: string
  readonly place: Place
  /** The codec in the block's leaf note (`leaf-notes.ts`). Undefined if the block is not known to be a leaf. */
  readonly leaf: number | undefined
}

/**
 * The list of all blocks in a pack, including garbage, in the order in which they are stored. The entries stay encoded
 * to save memory, because a pack can have a million blocks.
 */
export class PackList {
  readonly pack: number
  /** False if part of the pack is damaged. The index may then point to a block that this list omits. */
  isComplete = true
  /** Whether the list was read from a table. */
  readonly isTable: boolean
  #buffer: Buffer
  #bytes: number

  constructor(pack: number, table?: Buffer) {
    this.pack = pack
    this.isTable = table !== undefined
    this.#buffer = table ?? Buffer.alloc(0)
    this.#bytes = this.#buffer.length
  }

  get encoded(): Buffer {
    return this.#buffer.subarray(0, this.#bytes)
  }

  add({ key, place, leaf = 0 }: PackEntry): void {
    const end = this.#bytes + ENTRY_BYTES + key.length
    if (end > this.#buffer.length) {
      const larger = Buffer.from(mappedBuffer(2 * end), 0, 2 * end)
      larger.set(this.encoded)
      freeBytes(this.#buffer)
      this.#buffer = larger
    }
    const buffer = this.#buffer
    let at = buffer.writeUInt8(key.length, this.#bytes)
    at += buffer.write(key, at, 'latin1')
    for (const value of [place.offset, place.bytes, place.checksum]) at = buffer.writeUInt32LE(value, at)
    this.#bytes = buffer.writeUInt16LE(leaf, at)
  }

  /** Empties the list, and frees its memory without waiting for the garbage collector. */
  clear(): void {
    freeBytes(this.#buffer)
    this.#buffer = Buffer.alloc(0)
    this.#bytes = 0
  }

  *[Symbol.iterator](): Generator<PackEntry> {
    const { pack, encoded } = this
    for (let start = 0; start < encoded.length; start += ENTRY_BYTES + encoded[start]!) {
      const at = start + 1 + encoded[start]!
      const [offset, bytes, checksum] = [
        encoded.readUInt32LE(at),
        encoded.readUInt32LE(at + 4),
        encoded.readUInt32LE(at + 8)
      ]
      const key = encoded.toString('latin1', start + 1, at)
      yield { key, place: { pack, offset, bytes, checksum }, leaf: encoded.readUInt16LE(at + 12) || undefined }
    }
  }
}

/** The offsets of a pack's table. The table is the last record, so `end` equals the size of the pack. */
export interface TableRange {
  readonly start: number
  readonly end: number
}

/**
 * Returns the index change that records the offsets of a pack's table. Without a range, the change deletes the entry.
 */
export function tableChange(pack: number, range?: TableRange): Change {
  const key = TABLE_PREFIX + pack
  return range ? { type: 'put', key, value: Buffer.from(`${range.start} ${range.end}`) } : { type: 'del', key }
}

export class PackTables {
  readonly #keyPath: string
  readonly #packs: PackFiles
  readonly #index: BlockIndex
  #key: Buffer | undefined

  /** @param folder - the folder of the embedded node */
  constructor(folder: string, packs: PackFiles, index: BlockIndex) {
    this.#keyPath = join(folder, 'tables.key')
    this.#packs = packs
    this.#index = index
  }

  /**
   * Returns the offsets of a pack's table according to the index. Undefined if none are recorded, or if the size of the
   * pack has changed since.
   */
  rangeOf(pack: number): TableRange | undefined {
    const value = this.#index.get(TABLE_PREFIX + pack)
    if (value === undefined) return undefined
    const [start = 0, end = 0] = Buffer.from(value).toString().split(' ').map(Number)
    return end === this.#packs.sizes.get(pack) ? { start, end } : undefined
  }

  /** Reads and authenticates the table of a pack. Resolves to undefined if the pack has no valid table. */
  async read(pack: number): Promise<(TableRange & { readonly list: PackList }) | undefined> {
    const end = this.#packs.sizes.get(pack) ?? 0
    const key = this.#loadKey()
    if (key === undefined || end < HEAD_BYTES + TAIL_BYTES) return undefined
    try {
      await using file = await this.#packs.openFile(pack, 'r')
      const read = async (start: number, bytes: number): Promise<Buffer> =>
        (await file.use((handle) => handle.read(Buffer.alloc(bytes), 0, bytes, start))).buffer
      const tail = await read(end - TAIL_BYTES, TAIL_BYTES)
      const start = end - tail.readUInt32LE(1)
      const bytes = end - start - HEAD_BYTES
      if (start < 0 || bytes < TAIL_BYTES || (await read(start, 4)).readUInt32LE() !== bytes) return undefined
      const signed = await read(start + HEAD_BYTES, bytes - MAC_BYTES)
      if (!macOf(key, pack, start, signed).equals(tail.subarray(-MAC_BYTES))) return undefined
      const list = new PackList(pack, signed.subarray(0, bytes - TAIL_BYTES))
      list.isComplete = signed[bytes - TAIL_BYTES] === 1
      return { start, end, list }
    } catch (error) {
      if (isReadFailure(error) || isMissing(error)) return undefined
      throw error
    }
  }

  /** Encodes the table record for a pack that is currently `start` bytes long. Calls must not overlap. */
  async encode(list: PackList, start: number): Promise<Buffer> {
    const key = this.#loadKey() ?? (await this.#makeKey())
    const { encoded } = list
    const record = Buffer.alloc(HEAD_BYTES + encoded.length + TAIL_BYTES)
    const body = record.subarray(HEAD_BYTES)
    encoded.copy(body)
    body[encoded.length] = Number(list.isComplete)
    const macAt = body.writeUInt32LE(record.length, encoded.length + 1)
    macOf(key, list.pack, start, body.subarray(0, macAt)).copy(body, macAt)
    record.set(encodeHeader(TABLE_KEY, body.length, checksumOf(body)))
    return record
  }

  /**
   * Invalidates the table of a pack that has a damaged block. Otherwise a rebuild of the index would trust the table
   * and treat the block as intact.
   */
  revoke(pack: number): void {
    const range = this.rangeOf(pack)
    try {
      if (range === undefined || this.#packs.sizeOnDisk(pack) !== range.end) return
      const io = this.#packs.ioOf(pack)
      const file = io.call<number>('openSync', this.#packs.path(pack), 'r+')
      try {
        io.call('writeSync', file, Buffer.alloc(MAC_BYTES), 0, MAC_BYTES, range.end - MAC_BYTES)
      } finally {
        io.close(file)
      }
    } catch {
      // The disk is failing. This can be ignored, because the index records the damage, and every rebuild is followed
      // by a scrub that checks all blocks.
    }
  }

  #loadKey(): Buffer | undefined {
    try {
      this.#key ??= readFileSync(this.#keyPath)
    } catch (error) {
      if (!isReadFailure(error) && !isMissing(error)) throw error
    }
    return this.#key?.length === KEY_BYTES && this.#key.some((byte) => byte !== 0) ? this.#key : undefined
  }

  async #makeKey(): Promise<Buffer> {
    const key = randomBytes(KEY_BYTES)
    await replaceFile(this.#keyPath, key, { mode: 0o600 })
    this.#key = key
    return key
  }
}

const macOf = (key: Buffer, pack: number, start: number, signed: Buffer): Buffer =>
  createHmac('sha256', key).update(`${pack} ${start} `).update(signed).digest()

export const isMissing = (error: unknown): boolean => errorCode(error) === 'ENOENT'
