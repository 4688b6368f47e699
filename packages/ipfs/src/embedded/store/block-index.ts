/**
 * The LevelDB of the embedded node: the location of each block, how much of each pack these cover, and the pins. Written only by `block-store.ts`, and
 * checked by `store-check.ts`.
 *
 * LevelDB does not report all damage. It drops a damaged part of its log in silence, and does not verify its tables when it reads them. So each batch also
 * writes the sum of the checksums of all entries, and `scan` compares the entries with it.
 */

import { crc32 } from 'node:zlib'
import { flushDriveCache, writeSafely } from '@quorate/base/disk'
import type { LevelDatastore } from 'datastore-level'
import { decodePlace, encodePlace, type Place } from './pack-format.ts'

/** The key of a location is this letter and the multihash. All other keys begin with `/`. */
export const PLACE_PREFIX = 'b'
/** Followed by the number of a pack. The value is the size up to which the index has the locations of its blocks. */
export const PACK_PREFIX = '/pack/'
/** The sum of the checksums, and the highest number that a pack has had. */
const TOTALS_KEY = '/totals'
/** More than a change takes in the log of LevelDB. */
const CHANGE_BYTES = 160
const PAGE_ENTRIES = 512
const BINARY = { keyEncoding: 'view' } as const

/** A change of the index. Keys are latin1 strings. */
export type Change =
  | { readonly type: 'put'; readonly key: string; readonly value: Uint8Array }
  | { readonly type: 'del'; readonly key: string }

export type IndexEntry = readonly [key: string, value: Uint8Array]

export interface ScanResult {
  /** False for a new index, and for one that only release 0.1.0 has written. */
  readonly hasSum: boolean
  /** The sum of the entries minus the stored sum. 0 if the index is as it was written. */
  readonly difference: number
}

/** An entry that cannot have been written like this. `isDamage` knows the name. */
export class MalformedIndexError extends Error {
  override readonly name = 'MalformedError'
}

export const placeChange = (key: string, place: Place): Change => ({
  type: 'put',
  key: PLACE_PREFIX + key,
  value: encodePlace(place)
})

/** @param bytes - undefined: the next start scans the whole pack for blocks, if it exists */
export function packChange(pack: number, bytes?: number): Change {
  const key = PACK_PREFIX + pack
  return bytes === undefined ? { type: 'del', key } : { type: 'put', key, value: Buffer.from(String(bytes)) }
}

export class BlockIndex {
  /** The highest number that a pack has had. A number is not used again, because locations in a lost pack would point into the new one. */
  lastPack = 0
  /** `lastPack` as it was on disk at the start. */
  lastPackAtStart = 0
  readonly #database: LevelDatastore['db']
  #sum = 0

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

  /** @param key - the `blockKey` */
  place(key: string): Place | undefined {
    const value = this.get(PLACE_PREFIX + key)
    return value === undefined ? undefined : decodePlace(value)
  }

  /** The size up to which the index has the locations of the blocks of a pack. */
  coveredBytes(pack: number): number | undefined {
    const value = this.get(PACK_PREFIX + pack)
    return value === undefined ? undefined : Number(Buffer.from(value))
  }

  /** Writes durably, out of the reserve if the disk is full. Only one call at a time. */
  async write(changes: readonly Change[]): Promise<void> {
    const database = this.#database
    const latest = new Map(changes.map((change) => [change.key, change.type === 'put' ? change.value : undefined]))
    const write = async (): Promise<void> => {
      const batch: { type: Change['type']; key: Uint8Array; value?: Uint8Array }[] = []
      let added = 0
      for (const [text, value] of latest) {
        const key = bytesOf(text)
        const before = database.getSync<Uint8Array, Uint8Array>(key, BINARY)
        added = (added + checksumOf(key, value) - checksumOf(key, before)) >>> 0
        batch.push(value === undefined ? { type: 'del', key } : { type: 'put', key, value })
      }
      batch.push({ type: 'put', key: bytesOf(TOTALS_KEY), value: encodeTotals(this.#sum + added, this.lastPack) })
      await database.batch(batch as never, { ...BINARY, sync: true })
      this.#sum = (this.#sum + added) >>> 0
    }
    await writeSafely(database, (latest.size + 1) * CHANGE_BYTES, write)
    await flushDriveCache(database.location)
  }

  /** Makes the next write store a sum that agrees with the entries. */
  correctSum({ difference }: ScanResult): void {
    this.#sum = (this.#sum + difference) >>> 0
  }

  /**
   * Calls `visit` with all entries, a page at a time, as of the moment of the call.
   *
   * @throws {MalformedIndexError} if a listed entry cannot be looked up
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
    }
  }

  /** Lists the locations in pages, as of the moment of the call. @param after - a `blockKey` */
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

/** Undefined if they are missing or damaged. */
function decodeTotals(bytes: Uint8Array | undefined): { readonly sum: number; readonly lastPack: number } | undefined {
  if (bytes?.length !== 12) return undefined
  const value = Buffer.from(bytes)
  if (value.readUInt32LE(8) !== crc32(value.subarray(0, 8))) return undefined
  return { sum: value.readUInt32LE(0), lastPack: value.readUInt32LE(4) }
}
