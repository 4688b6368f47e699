/**
 * Fills an empty store with blocks that are all different, several times as fast as `BlockStore.put`. It writes the same packs, tables and entries with
 * the store's encoders, but looks nothing up and syncs no pack. LevelDB takes keys much faster in their order, so the entries of blocks wait in memory until the end.
 */

import { writeFileSync } from 'node:fs'
import { crc32 } from 'node:zlib'
import type { LevelDatastore } from 'datastore-level'
import { DAG_PB } from '../../src/dag/cids.ts'
import { type Change, packChange, placeChange } from '../../src/embedded/store/block-index.ts'
import type { BlockStore } from '../../src/embedded/store/block-store.ts'
import { checksumOf } from '../../src/embedded/store/checksum.ts'
import { leafChange } from '../../src/embedded/store/leaf-notes.ts'
import { packPath } from '../../src/embedded/store/pack-files.ts'
import { encodeHeader } from '../../src/embedded/store/pack-format.ts'
import { PackList, tableChange } from '../../src/embedded/store/pack-tables.ts'
import type { FileBlock } from './numbered-files.ts'

const PACK_BYTES = 64 * 1024 * 1024
const CHUNK_BYTES = 256 * 1024
const DIGEST_BYTES = 32

/** Entries as: length of the key (1), length of the value (1), key, value. A length of 0 ends a chunk. */
interface Bucket {
  readonly chunks: Buffer[]
  used: number
}

export class BulkWriter {
  readonly #blocks: BlockStore
  readonly #pack = Buffer.allocUnsafeSlow(2 * PACK_BYTES)
  /** By the first byte of the key, and the first byte of the hash. */
  readonly #buckets = new Map<number, Bucket>()
  readonly #changes: Change[] = []
  #list = new PackList(1)
  #bytes = 0
  /** Of the checksums of the waiting entries, as `block-index.ts` keeps it. */
  #sum = 0

  constructor(blocks: BlockStore) {
    this.#blocks = blocks
  }

  get isPackFull(): boolean {
    return this.#bytes >= PACK_BYTES
  }

  add({ key, bytes, isLeaf }: FileBlock): void {
    const checksum = checksumOf(bytes)
    const header = encodeHeader(key, bytes.length, checksum)
    const place = { pack: this.#list.pack, offset: this.#bytes + header.length, bytes: bytes.length, checksum }
    this.#pack.set(header, this.#bytes)
    this.#pack.set(bytes, place.offset)
    this.#bytes = place.offset + bytes.length
    this.#list.add({ key, place, leaf: isLeaf ? DAG_PB : undefined })
    this.keep(placeChange(key, place))
    if (isLeaf) this.keep(leafChange(key, DAG_PB))
  }

  async endPack({ withTable }: { readonly withTable: boolean }): Promise<void> {
    const [{ pack }, start] = [this.#list, this.#bytes]
    const table = withTable ? await this.#blocks.tables.encode(this.#list, start) : Buffer.alloc(0)
    const end = start + table.copy(this.#pack, start)
    writeFileSync(packPath(this.#blocks.packs.folder, pack), this.#pack.subarray(0, end))
    this.#blocks.index.lastPack = pack
    this.#changes.push(packChange(pack, end), ...(withTable ? [tableChange(pack, { start, end })] : []))
    if (this.#changes.length >= 10_000) await this.#blocks.commit(this.#changes.splice(0))
    this.#list = new PackList(pack + 1)
    this.#bytes = 0
  }

  async finish({ db }: LevelDatastore): Promise<void> {
    if (this.#bytes > 0) await this.endPack({ withTable: true })
    let writing: Promise<void> | undefined
    for (const [, { chunks }] of [...this.#buckets].sort(([a], [b]) => a - b)) {
      for (const chunk of chunks) {
        const batch = db.batch()
        for (let at = 0; chunk[at] !== 0; ) {
          const valueAt = at + 2 + chunk[at]!
          const end = valueAt + chunk[at + 1]!
          this.#sum = (this.#sum + crc32(chunk.subarray(at + 2, end))) >>> 0
          batch.put(chunk.subarray(at + 2, valueAt), chunk.subarray(valueAt, end), { keyEncoding: 'view' })
          at = end
        }
        await writing
        writing = batch.write()
      }
    }
    await writing
    this.#blocks.index.correctSum({ hasSum: true, difference: this.#sum })
    await this.#blocks.index.write(this.#changes)
  }

  /** Keeps an entry until the end. Entries whose key is a path should come roughly in their order. */
  keep(change: Change): void {
    if (change.type === 'del') return
    const { key, value } = change
    const name = (key.charCodeAt(0) << 8) | key.charCodeAt(key.startsWith('/') ? 1 : key.length - DIGEST_BYTES)
    let bucket = this.#buckets.get(name)
    if (bucket === undefined) {
      bucket = { chunks: [], used: CHUNK_BYTES }
      this.#buckets.set(name, bucket)
    }
    const bytes = 2 + key.length + value.length
    if (bucket.used + bytes >= CHUNK_BYTES) {
      bucket.chunks.push(Buffer.alloc(CHUNK_BYTES))
      bucket.used = 0
    }
    const chunk = bucket.chunks.at(-1)!
    chunk[bucket.used] = key.length
    chunk[bucket.used + 1] = value.length
    chunk.write(key, bucket.used + 2, 'latin1')
    chunk.set(value, bucket.used + 2 + key.length)
    bucket.used += bytes
  }
}
