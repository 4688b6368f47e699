/**
 * The index of the embedded node. This LevelDB stores the location of each block, the pins, and how many bytes of each
 * pack (a file with many blocks) are indexed. Only `block-store.ts` writes to the index, and `store-check.ts` checks
 * it.
 *
 * LevelDB does not report all damage: it silently drops a damaged part of its log, and it does not verify its tables
 * when it reads them. To detect such damage, each batch also writes the sum of the checksums of all entries. `scan`
 * recomputes the sum and compares it with the stored value.
 */

import { crc32 } from 'node:zlib'
import { limitGarbageInSteps } from '@quorate/base'
import { flushDriveCache, writeSafely } from '@quorate/base/disk'
import type { LevelDatastore } from 'datastore-level'
import { decodePlace, encodePlace, type Place } from './pack-format.ts'

/** The key of a block's location is this letter followed by the block's multihash. All other keys begin with `/`. */
export const PLACE_PREFIX = 'b'
/** Key prefix, followed by a pack number. The value is the offset in that pack up to which all blocks are indexed. */
export const PACK_PREFIX = '/pack/'
/** Key of the entry that stores the sum of all checksums and the highest pack number ever used. */
const TOTALS_KEY = '/totals'
/** Upper estimate of the bytes that one change takes in the log of LevelDB. */
const CHANGE_BYTES = 160
const PAGE_ENTRIES = 512
/** Reading up to this many entries one by one takes less time than a round trip to the thread pool. */
const FEW_KEYS = 64
/** Work on many small blocks fills the heap with garbage. The heap is checked after this many changes. */
const CHANGES_PER_GARBAGE_CHECK = 4096
/** The limit of `#known`. It is more than the number of new entries that usually wait to be written. */
const MAX_KNOWN_KEYS = 32_768
/** No supported hash function has a longer multihash. Longer keys come from requests, and are not remembered. */
const MAX_HASH_BYTES = 72
const BINARY = { keyEncoding: 'view' } as const

/** A change of the index. Keys are latin1 strings. `isNew` saves a look-up if the index cannot have the key yet. */
export type Change =
  | { readonly type: 'put'; readonly key: string; readonly value: Uint8Array; readonly isNew?: boolean }
  | { readonly type: 'del'; readonly key: string }

export type IndexEntry = readonly [key: string, value: Uint8Array]

export interface ScanResult {
  /**
   * Whether the index stores a sum of checksums. False for a new index, and for an index that only release 0.1.0 has
   * written to.
   */
  readonly hasSum: boolean
  /** The sum computed from the entries minus the stored sum. It is 0 if the index is undamaged. */
  readonly difference: number
}

/**
 * Thrown for an index entry that the store cannot have written, which means that the index is damaged. `isDamage`
 * recognises this error by its name.
 */
export class MalformedIndexError extends Error {
  override readonly name = 'MalformedError'
}

export const placeChange = (key: string, place: Place): Change => ({
  type: 'put',
  key: PLACE_PREFIX + key,
  value: encodePlace(place)
})

/**
 * Returns the change that records how much of a pack is indexed.
 *
 * @param bytes - the offset up to which the pack is indexed. Undefined deletes the entry, so that the next start scans
 *   the whole pack for blocks, if the pack still exists.
 */
export function packChange(pack: number, bytes?: number): Change {
  const key = PACK_PREFIX + pack
  return bytes === undefined ? { type: 'del', key } : { type: 'put', key, value: Buffer.from(String(bytes)) }
}

export class BlockIndex {
  /**
   * The highest pack number ever used. Numbers are never reused, because the locations of blocks in a lost pack would
   * then point into the new pack.
   */
  lastPack = 0
  /** The value of `lastPack` that was read from disk when the index was opened. */
  lastPackAtStart = 0
  readonly #database: LevelDatastore['db']
  /**
   * What `find` has found, as latin1, or null for a key that is absent. A new block is looked up once, and not again to
   * store and to write it. The two roots of a tree's version share the look-ups of their walks.
   */
  readonly #known = new Map<string, string | null>()
  #sum = 0
  #uncheckedChanges = 0

  constructor(database: LevelDatastore) {
    this.#database = database.db
  }

  open(): void {
    const totals = decodeTotals(this.get(TOTALS_KEY))
    this.#sum = totals?.sum ?? 0
    this.lastPack = totals?.lastPack ?? 0
    this.lastPackAtStart = this.lastPack
  }

  get(key: string): Uint8Array | undefined {
    return this.#database.getSync<Uint8Array, Uint8Array>(bytesOf(key), BINARY)
  }

  /**
   * Returns the location of a block, or undefined if the block is not indexed.
   *
   * @param key - the `blockKey` of the block
   */
  place(key: string): Place | undefined {
    const value = this.find(PLACE_PREFIX, key)
    return value && decodePlace(value)
  }

  /** Like `get`, for an entry about the block with the given `blockKey`. It remembers the result. */
  find(prefix: string, key: string): Uint8Array | undefined {
    const whole = prefix + key
    const known = this.#known.get(whole)
    if (known !== undefined) return known === null ? undefined : bytesOf(known)
    const value = this.get(whole)
    if (this.#known.size >= MAX_KNOWN_KEYS) this.#known.clear()
    if (key.length <= MAX_HASH_BYTES) this.#known.set(whole, value === undefined ? null : textOf(value))
    return value
  }

  /**
   * Returns the offset in a pack up to which all blocks are indexed. Undefined if the index has no entry for the pack.
   */
  coveredBytes(pack: number): number | undefined {
    const value = this.get(PACK_PREFIX + pack)
    return value === undefined ? undefined : Number(Buffer.from(value))
  }

  /**
   * Writes the changes durably in one batch. If the disk is full, the write uses the reserved disk space. Calls must
   * not overlap.
   */
  async write(changes: readonly Change[]): Promise<void> {
    const database = this.#database
    const latest = new Map(changes.map((change) => [change.key, change.type === 'put' ? change.value : undefined]))
    const fresh = new Set(changes.flatMap((change) => (change.type === 'put' && change.isNew ? change.key : [])))
    const write = async (): Promise<void> => {
      const keys = latest
        .keys()
        .filter((text) => !fresh.has(text) && this.#known.get(text) !== null)
        .map(bytesOf)
        .toArray()
      const before =
        keys.length > FEW_KEYS
          ? await database.getMany<Uint8Array, Uint8Array>(keys, BINARY)
          : keys.map((key) => database.getSync<Uint8Array, Uint8Array>(key, BINARY))
      let added = keys.reduce((sum, key, at) => (sum - checksumOf(key, before[at])) >>> 0, 0)
      // A chained batch takes half the time of an array of operations.
      const batch = database.batch()
      for (const [text, value] of latest) {
        const key = bytesOf(text)
        added = (added + checksumOf(key, value)) >>> 0
        if (value === undefined) batch.del(key, BINARY)
        else batch.put(key, value, BINARY)
      }
      batch.put(bytesOf(TOTALS_KEY), encodeTotals(this.#sum + added, this.lastPack), BINARY)
      await batch.write({ sync: true })
      this.#sum = (this.#sum + added) >>> 0
    }
    await writeSafely(database, (latest.size + 1) * CHANGE_BYTES, write).finally(() => {
      for (const key of latest.keys()) this.#known.delete(key)
    })
    await flushDriveCache(database.location)
    this.#uncheckedChanges += latest.size
    if (this.#uncheckedChanges < CHANGES_PER_GARBAGE_CHECK) return
    this.#uncheckedChanges = 0
    limitGarbageInSteps()
  }

  /** Corrects the sum of checksums by the difference that a scan found. The next write stores the corrected sum. */
  correctSum({ difference }: ScanResult): void {
    this.#sum = (this.#sum + difference) >>> 0
  }

  /**
   * Reads all entries from a snapshot of the index, passes them to `visit` page by page, and recomputes the sum of
   * their checksums.
   *
   * @throws {MalformedIndexError} if the iterator returns an entry that cannot be read by its key
   */
  async scan(visit: (page: readonly IndexEntry[]) => Promise<void>, signal: AbortSignal): Promise<ScanResult> {
    await using snapshot = this.#database.snapshot()
    const options = { ...BINARY, snapshot }
    await using iterator = this.#database.iterator<Uint8Array, Uint8Array>(options)
    let sum = 0
    let totals: ReturnType<typeof decodeTotals>
    for (;;) {
      signal.throwIfAborted()
      const page = await iterator.nextv(PAGE_ENTRIES)
      if (page.length === 0) return { hasSum: totals !== undefined, difference: (sum - (totals?.sum ?? 0)) >>> 0 }
      const keys = page.map(([key]) => key)
      const lookedUp = await this.#database.getMany<Uint8Array, Uint8Array>(keys, options)
      const entries = page.map(([bytes, value], at): IndexEntry => {
        const found = lookedUp[at]
        if (found === undefined || Buffer.compare(found, value) !== 0)
          throw new MalformedIndexError('the index lists an entry that it cannot find')
        const key = textOf(bytes)
        if (key === TOTALS_KEY) totals = decodeTotals(value)
        else sum = (sum + checksumOf(bytes, value)) >>> 0
        return [key, value]
      })
      await visit(entries)
      limitGarbageInSteps()
    }
  }

  /**
   * Lists the locations of the blocks page by page, from a snapshot of the index.
   *
   * @param after - the list starts after this `blockKey`
   */
  async *places(signal: AbortSignal, after = ''): AsyncGenerator<[key: string, Place][]> {
    const range = { gt: bytesOf(PLACE_PREFIX + after), lt: Uint8Array.of(PLACE_PREFIX.charCodeAt(0) + 1) }
    await using iterator = this.#database.iterator<Uint8Array, Uint8Array>({ ...BINARY, ...range })
    for (;;) {
      signal.throwIfAborted()
      const page = await iterator.nextv(PAGE_ENTRIES)
      if (page.length === 0) return
      yield page.map(([key, value]) => [textOf(key).slice(1), decodePlace(value)])
    }
  }

  /** Lists the keys that begin with a prefix, without it, page by page from a snapshot. The prefix must end in `/`. */
  async *keysAfter(prefix: string, signal: AbortSignal): AsyncGenerator<string[]> {
    const range = { gt: bytesOf(prefix), lt: bytesOf(`${prefix.slice(0, -1)}0`) }
    await using iterator = this.#database.keys<Uint8Array>({ ...BINARY, ...range })
    for (;;) {
      signal.throwIfAborted()
      const page = await iterator.nextv(PAGE_ENTRIES)
      if (page.length === 0) return
      yield page.map((key) => textOf(key).slice(prefix.length))
    }
  }

  /** Counts the blocks, by reading all locations. */
  async count(signal: AbortSignal): Promise<number> {
    let count = 0
    for await (const page of this.places(signal)) count += page.length
    return count
  }
}

const bytesOf = (key: string): Buffer => Buffer.from(key, 'latin1')

const textOf = (key: Uint8Array): string => Buffer.from(key.buffer, key.byteOffset, key.length).toString('latin1')

function checksumOf(key: Uint8Array, value: Uint8Array | undefined): number {
  if (value === undefined) return 0
  return value.length === 0 ? crc32(key) : crc32(value, crc32(key))
}

function encodeTotals(sum: number, lastPack: number): Uint8Array {
  const value = Buffer.alloc(12)
  value.writeUInt32LE(sum >>> 0, 0)
  value.writeUInt32LE(lastPack, 4)
  value.writeUInt32LE(crc32(value.subarray(0, 8)), 8)
  return value
}

/** Decodes the entry at `TOTALS_KEY`. Returns undefined if the entry is missing or damaged. */
function decodeTotals(bytes: Uint8Array | undefined): { readonly sum: number; readonly lastPack: number } | undefined {
  if (bytes?.length !== 12) return undefined
  const value = Buffer.from(bytes)
  if (value.readUInt32LE(8) !== crc32(value.subarray(0, 8))) return undefined
  return { sum: value.readUInt32LE(0), lastPack: value.readUInt32LE(4) }
}
