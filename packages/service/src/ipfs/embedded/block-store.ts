/**
 * Stores the blocks of the embedded node. Many blocks share a file, called a pack (`pack-format.ts`), and LevelDB stores the location of each block. Called by
 * `node.ts` and `garbage.ts`.
 *
 * Why packs: with one file for each block, each block needs its own fsync. 400 blocks of 10 KB took 500 ms as files and 15 ms in a pack
 * (`docs/decisions/0025-blocks-in-packs.md`).
 *
 * **Writing.** New blocks wait in memory while the previous group is written. The store appends a group to the newest pack and syncs the
 * pack. Then one synced LevelDB batch adds the locations and the other changes given to `commit`, such as pins. A pin is therefore never on
 * disk without its blocks, and concurrent writes share two syncs. After a crash, the end of a pack may contain bytes without a location.
 * They do no harm, and the next start begins a new pack.
 *
 * **Deleting** removes locations. `sweep` frees the space by copying the remaining blocks of a pack into the newest one.
 *
 * **Reading** is synchronous for two reasons. Reading a block takes less time than a round trip to the thread pool. And garbage collection
 * must check and delete a block in one step.
 */

import { closeSync, mkdirSync, openSync, readdirSync, statSync, truncateSync, unlinkSync } from 'node:fs'
import { join } from 'node:path'
import { flushDriveCache, isDiskFull, spaceOf, syncFolder } from '@quorate/raft/disk'
import type { LevelDatastore } from 'datastore-level'
import { CID } from 'multiformats/cid'
import * as Digest from 'multiformats/hashes/digest'
import { withRoom } from '../../config/folder-reserve.ts'
import { repairLog, writeSafely } from '../../state/level-writes.ts'
import { blockKey, matchesCid, multihashKey, RAW } from '../cids.ts'
import { IpfsRequestError } from '../errors.ts'
import { PackBuffer } from './pack-buffer.ts'
import { decodePlace, encodePlace, HEADER_BYTES, type Place, readBlock, recordsOf } from './pack-format.ts'
import { PackWriter } from './pack-writer.ts'
import { SegmentPool } from './segment-pool.ts'

/** A pack of this size gets no more blocks. */
const MAX_PACK_BYTES = 64 * 1024 * 1024
/** If no `commit` waits for them, new blocks are written when they reach this size in total, or this age. */
const GATHER_BYTES = 4 * 1024 * 1024
const GATHER_MS = 100
/** `put` waits while more bytes than this are not on disk. */
const UNWRITTEN_BYTES = 16 * 1024 * 1024
/** A pack is compacted when at least this share of it is garbage. */
const GARBAGE_SHARE = 0.2
/** Compaction needs about this share of the repository as free space, because a pack is deleted only when its copy is on disk. */
export const COPY_SHARE = 0.05
/** On a full disk, compaction copies about this much at a time. */
const STEP_BYTES = 256 * 1024
/** More than a change takes in the log of LevelDB. */
const CHANGE_BYTES = 160
const OPEN_PACKS = 64
const PAGE_ENTRIES = 512
const EXTENSION = '.pack'
/** The key of a location is this byte and the multihash. All other keys of the database begin with `/`. */
const PLACE_PREFIX = 0x62

/** A change that becomes durable together with all blocks stored before it. */
export type Change =
  | { readonly type: 'put'; readonly key: string; readonly value: Uint8Array }
  | { readonly type: 'del'; readonly key: string }

interface Commit {
  readonly changes: readonly Change[]
  /** The `mark` of the caller: the number of failed writes when it began to rely on blocks. */
  readonly since: number
  readonly resolve: () => void
  readonly reject: (error: unknown) => void
}

/** Blocks and changes that are written together. The keys of blocks are multihashes as latin1 strings. */
class Group {
  readonly blocks: PackBuffer
  readonly deleted = new Set<string>()
  commits: Commit[] = []
  /** True once the oldest block has waited for `GATHER_MS`. */
  isOld = false
  /** True once the size of a pack includes the blocks. Their locations are written after that. */
  isInPack = false

  constructor(pool: SegmentPool) {
    this.blocks = new PackBuffer(pool)
  }

  get bytes(): number {
    return this.blocks.bytes
  }

  get isDue(): boolean {
    return this.commits.length > 0 || this.bytes >= GATHER_BYTES || this.isOld
  }
}

export interface BlockStoreInit {
  readonly folder: string
  /** The caller opens and closes it. It must stay open while the store is open. */
  readonly database: LevelDatastore
  /** The largest size that the repository may have. @default no limit */
  readonly maxBytes?: number
  /** Called when the database was closed after a failed write, and could not be opened again. */
  readonly onStuck?: (error: unknown) => void
}

export class BlockStore {
  readonly #folder: string
  readonly #database: LevelDatastore['db']
  readonly #onStuck: BlockStoreInit['onStuck']
  readonly #fullPackBytes: number
  /** The size of each pack file. */
  readonly #packBytes = new Map<number, number>()
  /** The sum of `#packBytes`. */
  #diskBytes = 0
  /** Packs that are open for reading, most recently used last. */
  readonly #open = new Map<number, number>()
  /**
   * Blocks that the disk failed to read. They count as missing, so that a copy from another node is stored. Until then they keep their locations,
   * because the disk may be able to read them later.
   */
  readonly #unreadable = new Set<string>()
  /** The pack that new blocks are appended to. */
  #newest: PackWriter | undefined
  readonly #pool: SegmentPool
  #next: Group
  #writing: Group | undefined
  #running: Promise<void> | undefined
  #timer: NodeJS.Timeout | undefined
  #room: (() => void)[] = []
  /** The number of groups that could not be written, and the error of the last one. */
  #failures = 0
  #lastFailure: unknown

  constructor(init: BlockStoreInit) {
    this.#folder = join(init.folder, 'packs')
    this.#database = init.database.db
    this.#pool = new SegmentPool(join(this.#database.location, 'CURRENT'))
    this.#next = new Group(this.#pool)
    this.#onStuck = init.onStuck
    this.#fullPackBytes = Math.min(MAX_PACK_BYTES, (init.maxBytes ?? Number.POSITIVE_INFINITY) * COPY_SHARE)
  }

  open(): void {
    mkdirSync(this.#folder, { recursive: true })
    for (const name of readdirSync(this.#folder)) {
      const number = Number(name.slice(0, -EXTENSION.length))
      if (!name.endsWith(EXTENSION) || !Number.isSafeInteger(number)) continue
      this.#setPackBytes(number, statSync(join(this.#folder, name)).size)
    }
  }

  /** Writes all waiting blocks and closes all files. */
  async close(): Promise<void> {
    await this.commit().catch(() => undefined)
    clearTimeout(this.#timer)
    await this.#running
    this.#pool.clear()
    this.#newest?.close()
    this.#newest = undefined
    for (const file of this.#open.values()) closeSync(file)
    this.#open.clear()
  }

  /** Bytes on disk, including garbage, and bytes that are not written yet. */
  get bytes(): number {
    return this.#diskBytes + (this.#writing?.isInPack === true ? this.#next.bytes : this.#unwrittenBytes)
  }

  get #unwrittenBytes(): number {
    return this.#next.bytes + (this.#writing?.bytes ?? 0)
  }

  has(cid: CID): boolean {
    return this.#has(blockKey(cid))
  }

  #has(key: string): boolean {
    return this.#unwritten(key) !== undefined || (!this.#unreadable.has(key) && this.#find(key) !== undefined)
  }

  /** Returns undefined if the block is missing, damaged or unreadable. A damaged block is removed. */
  get(cid: CID): Uint8Array | undefined {
    const key = blockKey(cid)
    const unwritten = this.#unwritten(key)
    if (unwritten !== undefined) return unwritten.get(key)
    const place = this.#find(key)
    if (place === undefined) return undefined
    try {
      const bytes = this.#read(place)
      if (bytes === undefined) this.#delete(key)
      this.#unreadable.delete(key)
      return bytes
    } catch (error) {
      if (!isReadFailure(error)) throw error
      this.#unreadable.add(key)
      return undefined
    }
  }

  /**
   * Stores a copy of a block, whose bytes the caller has verified. The block can be read at once, and is durable
   * after the next `commit`. Waits while too many bytes are not on disk. Resolves to false if the block already existed.
   */
  async put(cid: CID, bytes: Uint8Array): Promise<boolean> {
    const key = blockKey(cid)
    if (this.#has(key)) return false
    this.#add(key, bytes)
    await this.room()
    return true
  }

  /** Resolves when the store can accept more blocks without using much memory. */
  async room(): Promise<void> {
    while (this.#unwrittenBytes > UNWRITTEN_BYTES) {
      await new Promise<void>((resolve) => this.#room.push(resolve))
    }
  }

  /** Get this value before the first `put` or `has` whose result a later `commit` relies on. */
  get mark(): number {
    return this.#failures
  }

  /**
   * Resolves when these changes and all blocks stored before them are durable.
   *
   * @param since - the `mark` from when the caller began to rely on blocks that may not have been on disk
   * @throws {IpfsRequestError} if a write has failed since then, `no-space` if the disk is full. None of the changes is made.
   */
  commit(changes: readonly Change[] = [], since = this.#failures): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#next.commits.push({ changes, since, resolve, reject })
      this.#schedule()
    })
  }

  /**
   * Deletes all blocks for which `isNeeded` returns false, yields their multihashes, then frees their space. Calls `isNeeded` and deletes
   * the block in one synchronous step. Keeps blocks that are stored during the sweep. Only one sweep may run at a time.
   */
  async *sweep(isNeeded: (multihash: Uint8Array) => boolean, signal: AbortSignal): AsyncGenerator<Uint8Array> {
    await this.commit()
    // A group that is being written may still go to an older pack. After the second `commit`, the view that the loop reads has all
    // locations in older packs.
    const firstNew = this.#beginPack()
    await this.commit()
    const neededBytes = new Map<number, number>()
    for await (const page of this.#places(signal)) {
      const deleted: Uint8Array[] = []
      for (const [multihash, place] of page) {
        if (isNeeded(multihash) || !this.#delete(multihashKey(multihash))) {
          const recordBytes = HEADER_BYTES + multihash.length + place.bytes
          neededBytes.set(place.pack, (neededBytes.get(place.pack) ?? 0) + recordBytes)
        } else deleted.push(multihash)
      }
      yield* deleted
    }
    const sparse = new Set<number>()
    for (const [pack, bytes] of this.#packBytes) {
      if (pack < firstNew && (neededBytes.get(pack) ?? 0) <= bytes * (1 - GARBAGE_SHARE)) sparse.add(pack)
    }
    // Deletes packs without any needed block first, because this frees space for copying the others.
    const empty = [...sparse].filter((pack) => !neededBytes.has(pack))
    await this.commit()
    for (const pack of empty) {
      this.#remove(pack)
      sparse.delete(pack)
    }
    const sizeOf = (pack: number): number => neededBytes.get(pack) ?? 0
    const packs = [...sparse].sort((a, b) => sizeOf(a) - sizeOf(b))
    while (packs.length > 0) {
      const together = new Set<number>()
      let bytes = 0
      do {
        bytes += sizeOf(packs[0]!)
        together.add(packs.shift()!)
      } while (packs.length > 0 && bytes + sizeOf(packs[0]!) <= COPY_SHARE * this.#diskBytes)
      const freeBytes = spaceOf(this.#folder)?.freeBytes ?? Number.POSITIVE_INFINITY
      if (freeBytes > 2 * (bytes + STEP_BYTES)) await this.#compact(together, signal)
      else for (const pack of together) await this.#compactInSteps(pack, signal)
    }
  }

  /** Copies the blocks of these packs into the newest one, and deletes the packs. */
  async #compact(sparse: Set<number>, signal: AbortSignal): Promise<void> {
    const { mark } = this
    for await (const page of this.#places(signal)) {
      for (const [multihash, { pack }] of page) {
        if (!sparse.has(pack)) continue
        const key = multihashKey(multihash)
        const place = this.#unwritten(key) === undefined ? this.#find(key) : undefined
        if (place === undefined || !sparse.has(place.pack)) continue
        try {
          const bytes = this.#read(place)
          if (bytes !== undefined) this.#add(key, bytes)
          else this.#delete(key)
        } catch (error) {
          if (!isReadFailure(error)) throw error
          sparse.delete(place.pack)
        }
        await this.room()
      }
    }
    await this.commit([], mark)
    for (const pack of sparse) this.#remove(pack)
  }

  /**
   * Compacts a pack on a full disk. Each step copies the last blocks with space from the reserve and cuts them off, which gives that space back. A crash
   * loses nothing, because the pack is cut only when the new locations are durable.
   */
  async #compactInSteps(pack: number, signal: AbortSignal): Promise<void> {
    const left: { readonly key: string; readonly place: Place }[] = []
    for await (const page of this.#places(signal)) {
      for (const [multihash, place] of page) if (place.pack === pack) left.push({ key: multihashKey(multihash), place })
    }
    left.sort((a, b) => a.place.offset - b.place.offset)
    while (left.length > 0) {
      signal.throwIfAborted()
      const step: typeof left = []
      let bytes = 0
      while (left.length > 0 && bytes < STEP_BYTES) {
        step.push(left.pop()!)
        bytes += HEADER_BYTES + step.at(-1)!.key.length + step.at(-1)!.place.bytes
      }
      const last = left.at(-1)?.place
      const end = last === undefined ? 0 : last.offset + last.bytes
      await withRoom(this.#folder, bytes, async () => {
        const { mark } = this
        for (const { key, place } of step) {
          if (this.#unwritten(key) !== undefined || this.#find(key)?.pack !== pack) continue
          const block = this.#read(place)
          if (block !== undefined) this.#add(key, block)
          else this.#delete(key)
        }
        await this.commit([], mark)
        // A pack that has lost its end must not grow.
        if (end >= this.#packBytes.get(pack)!) return
        truncateSync(this.#path(pack), end)
        this.#setPackBytes(pack, end)
      })
    }
    await this.commit()
    this.#remove(pack)
  }

  /** Whether the database has lost the locations of all blocks. */
  async isUnknown(): Promise<boolean> {
    if (this.#packBytes.size === 0) return false
    for await (const _page of this.#places(new AbortController().signal)) return false
    return true
  }

  /**
   * Finds the blocks in the packs whose locations the database has lost. Also finds blocks that were deleted and are still in a pack. Call it before any
   * other use of the store, because it reads all of them. @returns their number
   */
  async recover(): Promise<number> {
    let count = 0
    for (const [pack, packBytes] of this.#packBytes) {
      const file = openSync(this.#path(pack), 'r')
      try {
        const batch: { type: 'put'; key: Uint8Array; value: Uint8Array; keyEncoding: 'view' }[] = []
        for (const [key, place] of recordsOf(pack, file, packBytes)) {
          const known = this.#find(key)
          if ((known !== undefined && this.#packBytes.has(known.pack)) || this.#read(place) === undefined) continue
          batch.push({ type: 'put', key: placeKey(key), value: encodePlace(place), keyEncoding: 'view' })
        }
        if (batch.length > 0) await this.#writeBatch(batch)
        count += batch.length
      } finally {
        closeSync(file)
      }
    }
    return count
  }

  /** The multihashes of all blocks on disk. */
  async *multihashes(): AsyncGenerator<Uint8Array> {
    for await (const page of this.#places(new AbortController().signal)) for (const [multihash] of page) yield multihash
  }

  // --- locations ---------------------------------------------------------------------------------------------------------------

  /** Returns the buffer that contains a block, if the block is not on disk yet. */
  #unwritten(key: string): PackBuffer | undefined {
    if (this.#next.blocks.places.has(key)) return this.#next.blocks
    return !this.#next.deleted.has(key) && this.#writing?.blocks.places.has(key) ? this.#writing.blocks : undefined
  }

  /** Returns the location of a block on disk. */
  #find(key: string): Place | undefined {
    if (this.#next.deleted.has(key) || this.#writing?.deleted.has(key)) return undefined
    const value = this.#database.getSync<Uint8Array, Uint8Array>(placeKey(key), { keyEncoding: 'view' })
    if (value === undefined) return undefined
    const place = decodePlace(value)
    return place.bytes === 0 && !isEmptyBlock(key) ? undefined : place
  }

  /** Returns false if the block is not on disk, or if it is being written again, because then a caller wants it. */
  #delete(key: string): boolean {
    if (this.#unwritten(key) !== undefined || this.#find(key) === undefined) return false
    this.#next.deleted.add(key)
    this.#gather()
    return true
  }

  /** Lists all locations in pages, as of the moment of the call. */
  async *#places(signal: AbortSignal): AsyncGenerator<[multihash: Uint8Array, Place][]> {
    const iterator = this.#database.iterator<Uint8Array, Uint8Array>({
      keyEncoding: 'view',
      gte: Uint8Array.of(PLACE_PREFIX),
      lt: Uint8Array.of(PLACE_PREFIX + 1)
    })
    try {
      for (;;) {
        signal.throwIfAborted()
        const page = await iterator.nextv(PAGE_ENTRIES)
        if (page.length === 0) return
        yield page.map(([key, value]) => [key.subarray(1), decodePlace(value)])
      }
    } finally {
      await iterator.close()
    }
  }

  // --- packs ----------------------------------------------------------------------------------------------------------------

  #path(pack: number): string {
    return join(this.#folder, `${String(pack).padStart(8, '0')}${EXTENSION}`)
  }

  /** Returns undefined if the bytes are damaged or missing. */
  #read(place: Place): Uint8Array | undefined {
    const { pack } = place
    let file = this.#open.get(pack)
    if (file === undefined) {
      try {
        file = openSync(this.#path(pack), 'r')
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined
        throw error
      }
      for (const [oldest, oldestFile] of this.#open) {
        if (this.#open.size < OPEN_PACKS) break
        closeSync(oldestFile)
        this.#open.delete(oldest)
      }
    } else this.#open.delete(pack)
    this.#open.set(pack, file)
    return readBlock(file, place)
  }

  #remove(pack: number): void {
    const file = this.#open.get(pack)
    if (file !== undefined) closeSync(file)
    this.#open.delete(pack)
    unlinkSync(this.#path(pack))
    this.#setPackBytes(pack, 0)
    this.#packBytes.delete(pack)
  }

  #setPackBytes(pack: number, bytes: number): void {
    this.#diskBytes += bytes - (this.#packBytes.get(pack) ?? 0)
    this.#packBytes.set(pack, bytes)
  }

  /** Makes the next group go to a new pack. Returns a number that is higher than that of any older pack. */
  #beginPack(): number {
    const newest = this.#newest
    this.#newest = undefined
    // A group that is being written uses the file until its sync ends.
    if (newest !== undefined) void Promise.resolve(this.#running).then(() => newest.close())
    return Math.max(0, ...this.#packBytes.keys()) + 1
  }

  async #packToWrite(): Promise<PackWriter> {
    if (this.#newest !== undefined && this.#newest.bytes >= this.#fullPackBytes) this.#beginPack()
    if (this.#newest !== undefined) return this.#newest
    const number = Math.max(0, ...this.#packBytes.keys()) + 1
    const pack = new PackWriter(number, this.#path(number))
    this.#setPackBytes(number, 0)
    this.#newest = pack
    await syncFolder(this.#folder)
    return pack
  }

  // --- writing --------------------------------------------------------------------------------------------------------------

  #add(key: string, bytes: Uint8Array): void {
    this.#unreadable.delete(key)
    this.#next.blocks.add(key, bytes)
    this.#gather()
  }

  /** Starts the timer for the next group. Waiting briefly lets more blocks share the sync. */
  #gather(): void {
    if (this.#next.isDue) this.#schedule()
    this.#timer ??= setTimeout(() => {
      this.#timer = undefined
      this.#next.isOld = true
      this.#schedule()
    }, GATHER_MS)
  }

  #schedule(): void {
    this.#running ??= new Promise<void>((resolve) => setImmediate(resolve))
      .then(() => this.#writeAll())
      .finally(() => {
        this.#running = undefined
        if (this.#next.isDue) this.#schedule()
      })
  }

  /** Never rejects. Errors go to the waiting commits. */
  async #writeAll(): Promise<void> {
    while (this.#next.isDue) {
      clearTimeout(this.#timer)
      this.#timer = undefined
      const group = this.#next
      this.#next = new Group(this.#pool)
      this.#writing = group
      // These commits relied on blocks that could not be written.
      for (const { since, reject } of group.commits) {
        if (since !== this.#failures) reject(writeError(this.#lastFailure))
      }
      group.commits = group.commits.filter(({ since }) => since === this.#failures)
      try {
        await this.#write(group)
        this.#writing = undefined
        for (const { resolve } of group.commits) resolve()
      } catch (error) {
        this.#writing = undefined
        // The next group makes these deletions. `sweep` removes packs and relies on them.
        for (const key of group.deleted) this.#next.deleted.add(key)
        this.#failures++
        this.#lastFailure = error
        for (const { reject } of group.commits) reject(writeError(error))
      }
      group.blocks.clear()
      const room = this.#room
      this.#room = []
      for (const resolve of room) resolve()
    }
  }

  async #write(group: Group): Promise<void> {
    // Before blocks are appended whose locations could not be written.
    await repairLog(this.#database).catch((error: unknown) => this.#failed(error))
    const batch: (Change | { type: 'put' | 'del'; key: Uint8Array; value?: Uint8Array; keyEncoding: 'view' })[] = []
    // Deletions come first, because a block may have been stored again after its deletion.
    for (const key of group.deleted) batch.push({ type: 'del', key: placeKey(key), keyEncoding: 'view' })
    if (group.bytes > 0) {
      for (const [key, value] of await this.#append(group)) {
        batch.push({ type: 'put', key: placeKey(key), value, keyEncoding: 'view' })
      }
    }
    for (const { changes } of group.commits) batch.push(...changes)
    if (batch.length > 0) await this.#writeBatch(batch)
  }

  /** Writes to the database durably, out of the reserve if the disk is full. */
  async #writeBatch(batch: readonly object[]): Promise<void> {
    const database = this.#database
    const write = (): Promise<void> => database.batch(batch as never, { sync: true })
    await writeSafely(database, batch.length * CHANGE_BYTES, write).catch((error: unknown) => this.#failed(error))
    await flushDriveCache(database.location)
  }

  #failed(error: unknown): never {
    if (this.#database.status === 'closed' && isDiskFull(error)) this.#onStuck?.(error)
    throw error
  }

  /** Appends the blocks to the newest pack and syncs it. Resolves to their locations. */
  async #append(group: Group): Promise<[key: string, place: Uint8Array][]> {
    const pack = await this.#packToWrite()
    const start = await pack.append(group.blocks).catch((error: unknown) => {
      if (this.#newest === pack) this.#newest = undefined
      throw error
    })
    this.#setPackBytes(pack.number, pack.bytes)
    group.isInPack = true
    return Array.from(group.blocks.places, ([key, { offset, bytes, checksum }]) => [
      key,
      encodePlace({ pack: pack.number, offset: start + offset, bytes, checksum })
    ])
  }
}

/** Earlier versions wrote some blocks without their bytes, with a valid checksum. Such a block is missing: another node must send it again. */
function isEmptyBlock(key: string): boolean {
  const multihash = Digest.decode(Buffer.from(key, 'latin1'))
  return matchesCid(CID.createV1(RAW, multihash), new Uint8Array())
}

function placeKey(key: string): Uint8Array {
  const bytes = Buffer.allocUnsafe(1 + key.length)
  bytes[0] = PLACE_PREFIX
  bytes.write(key, 1, 'latin1')
  return bytes
}

/** Whether the disk could not read a part of a file, for example because of a bad sector. */
const isReadFailure = (error: unknown): boolean => (error as NodeJS.ErrnoException).code === 'EIO'

function writeError(error: unknown): Error {
  if (error instanceof IpfsRequestError) return error
  const full = isDiskFull(error)
  return new IpfsRequestError(
    `cannot store blocks: ${full ? 'the disk is full' : (error as Error).message}`,
    full ? 'no-space' : 'failed',
    { cause: error }
  )
}
