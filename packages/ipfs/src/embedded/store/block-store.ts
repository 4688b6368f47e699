/**
 * Stores the blocks of the embedded node. Many blocks share a file, called a pack (`pack-format.ts`), and LevelDB stores the location of each block. Called by
 * `node.ts` and `garbage.ts`.
 *
 * A block counts as stored only while its pack is long enough. The store reports each loss, and `upkeep.ts` withdraws the pins that needed the block.
 *
 * Why packs: with one file for each block, each block needs its own fsync
 * (`docs/design/ipfs-node.md`).
 *
 * **Writing.** New blocks wait in memory while the previous group is written. The store appends a group to the newest pack and syncs the
 * pack. Then one synced LevelDB batch adds the locations and the other changes given to `commit`, such as pins. A pin is therefore never on
 * disk without its blocks, and concurrent writes share two syncs. After a crash, the end of a pack may contain bytes without a location.
 * The next start adds them to the index as garbage, and begins a new pack.
 *
 * **Deleting** needs a permit of `deletion-gate.ts`, and removes locations. `sweep.ts` frees the space by copying the remaining blocks of a pack into the newest one.
 *
 * **Reading** is synchronous for two reasons. Reading a block takes less time than a round trip to the thread pool. And garbage collection
 * must check and delete a block in one step. Downloads and the block server only `locate` blocks here (`pack-reader.ts`).
 */

import { dirname, join } from 'node:path'
import { isDiskFull, repairLog, syncFolder } from '@quorate/base/disk'
import type { LevelDatastore } from 'datastore-level'
import { CID } from 'multiformats/cid'
import * as Digest from 'multiformats/hashes/digest'
import { blockKey, matchesCid, RAW } from '../../dag/cids.ts'
import { IpfsRequestError } from '../../errors.ts'
import { BlockIndex, type Change, PLACE_PREFIX, packChange, placeChange } from './block-index.ts'
import { COPY_SHARE, type SweptStore } from './compaction.ts'
import type { DeletionPermit } from './deletion-permit.ts'
import { isReadFailure } from './disk-faults.ts'
import { despiteBusyDisks } from './disk-io.ts'
import { LeafNotes } from './leaf-notes.ts'
import { Pace } from './pace.ts'
import { PackBuffer } from './pack-buffer.ts'
import { PackFiles, type PlaceOnDisk } from './pack-files.ts'
import { isSamePlace, type Place } from './pack-format.ts'
import { PackOrigin } from './pack-origin.ts'
import { PackTables, tableChange } from './pack-tables.ts'
import { PackWriter } from './pack-writer.ts'
import { SegmentPool } from './segment-pool.ts'
import { type SweptBlocks, sweep } from './sweep.ts'

/** A pack of this size gets no more blocks. */
const MAX_PACK_BYTES = 64 * 1024 * 1024
/** If no `commit` waits for them, new blocks are written when they reach this size in total, or this age. */
const GATHER_BYTES = 4 * 1024 * 1024
const GATHER_MS = 100
/** `put` waits while more bytes than this are not on disk. */
const UNWRITTEN_BYTES = 16 * 1024 * 1024
/** This key is in the index from the loss of a block until the pins that needed it are marked as incomplete. */
const LOSS_KEY = '/loss'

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
  /** Changes that the store itself makes. Like `deleted`, they go to the next group if this one fails. */
  notes: Change[] = []
  commits: Commit[] = []
  /** True once the oldest block has waited for `GATHER_MS`. */
  isOld = false
  /** True once the size of a pack includes the blocks. Their locations are written after that. */
  isInPack = false

  constructor(pool: SegmentPool, offset?: number) {
    this.blocks = new PackBuffer(pool, offset)
  }

  get bytes(): number {
    return this.blocks.bytes
  }

  /** The bytes that count against the limits. Cold ones count half, because no cache absorbs their writes. */
  get weight(): number {
    return this.bytes - this.blocks.coldBytes / 2
  }

  get isDue(): boolean {
    return this.commits.length > 0 || this.weight >= GATHER_BYTES || this.isOld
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
  /** Called when a block turns out to be missing or damaged. It may be called in the middle of a read. */
  readonly onLoss?: () => void
  /** Called when a pack has grown by content that the index may not know. */
  readonly onPackBack?: () => void
  /** Called when a result of `locate` may have become wrong. */
  readonly onRemoval?: () => void
}

export class BlockStore {
  readonly index: BlockIndex
  readonly packs: PackFiles
  readonly leaves: LeafNotes
  readonly tables: PackTables
  readonly origin: PackOrigin
  readonly pace = new Pace()
  readonly #database: LevelDatastore['db']
  readonly #onStuck: BlockStoreInit['onStuck']
  readonly #onLoss: BlockStoreInit['onLoss']
  readonly #onPackBack: BlockStoreInit['onPackBack']
  readonly #onRemoval: BlockStoreInit['onRemoval']
  readonly #fullPackBytes: number
  /** Packs that may have blocks without a location. They are not compacted. */
  readonly #kept = new Set<number>()
  /** The number of losses since the start, and how many of them are explained. A loss from before the start counts as one. */
  #losses = 0
  #explainedLosses = 0
  /**
   * Blocks that the disk failed to read. They count as missing, so that a copy from another node is stored. Until then they keep their locations,
   * because the disk may be able to read them later.
   */
  readonly #unreadable = new Set<string>()
  /** The pack that new blocks are appended to. */
  #newest: PackWriter | undefined
  readonly #pool = new SegmentPool()
  #next: Group
  #writing: Group | undefined
  #running: Promise<void> | undefined
  #timer: NodeJS.Timeout | undefined
  #room: (() => void)[] = []
  /** The number of groups that could not be written, and the error of the last one. */
  #failures = 0
  #lastFailure: unknown

  constructor(init: BlockStoreInit) {
    this.index = new BlockIndex(init.database)
    this.packs = new PackFiles(join(init.folder, 'packs'), () => this.#lose())
    this.leaves = new LeafNotes(this.index, () => this.#gather())
    this.tables = new PackTables(init.folder, this.packs, this.index)
    this.origin = new PackOrigin(init.folder)
    this.#onLoss = init.onLoss
    this.#onPackBack = init.onPackBack
    this.#onRemoval = init.onRemoval
    this.#database = init.database.db
    this.#next = new Group(this.#pool)
    this.#onStuck = init.onStuck
    this.#fullPackBytes = Math.min(MAX_PACK_BYTES, (init.maxBytes ?? Number.POSITIVE_INFINITY) * COPY_SHARE)
  }

  open(): void {
    this.index.open()
    this.packs.open()
    this.index.lastPack = Math.max(this.index.lastPack, this.packs.catalog.last)
    if (this.index.get(LOSS_KEY) !== undefined) this.#losses++
  }

  /** Writes all waiting blocks and closes all files. */
  async close(): Promise<void> {
    await this.commit().catch(() => undefined)
    clearTimeout(this.#timer)
    await this.#running
    this.#pool.clear()
    this.#newest?.close()
    this.#newest = undefined
    this.packs.close()
  }

  /** Bytes on disk, including garbage, and bytes that are not written yet. */
  get bytes(): number {
    return this.packs.bytes + (this.#writing?.isInPack === true ? this.#next.bytes : this.#unwrittenBytes)
  }

  /** The pack that new blocks are appended to. */
  get newestPack(): number | undefined {
    return this.#newest?.number
  }

  get #unwrittenBytes(): number {
    return this.#next.bytes + (this.#writing?.bytes ?? 0)
  }

  has(cid: CID): boolean {
    return this.sizeOf(cid) !== undefined
  }

  /** The length of a block, without reading it. Undefined if it is missing. */
  sizeOf(cid: CID, key = blockKey(cid)): number | undefined {
    return (this.#unwritten(key)?.places.get(key) ?? (this.#unreadable.has(key) ? undefined : this.#find(key)))?.bytes
  }

  /** Returns undefined if the block is missing, damaged or unreadable. A damaged block is removed. @throws {DiskBusyError} */
  get(cid: CID): Uint8Array | undefined {
    const key = blockKey(cid)
    const unwritten = this.#unwritten(key)
    if (unwritten !== undefined) return unwritten.get(key)
    const place = this.#find(key)
    if (place === undefined) return undefined
    try {
      const bytes = this.packs.read(place)
      if (bytes === undefined) this.forget(key, place)
      this.#unreadable.delete(key)
      return bytes
    } catch (error) {
      if (!isReadFailure(error)) throw error
      if (!this.#unreadable.has(key)) this.#lose()
      this.#unreadable.add(key)
      return undefined
    }
  }

  /** Like `get`, but waits for a busy disk. */
  read(cid: CID, signal: AbortSignal): Promise<Uint8Array | undefined> {
    return despiteBusyDisks(() => this.get(cid), signal)
  }

  /** Where another thread can read a block. Undefined if the block is missing, unreadable or not written yet. */
  locate(cid: CID): PlaceOnDisk | undefined {
    const key = blockKey(cid)
    return this.#unwritten(key) !== undefined || this.#unreadable.has(key)
      ? undefined
      : this.packs.withFolder(this.#find(key))
  }

  /** Reads a block from the file that is on disk now. If it is damaged, the store accepts it again. */
  verify(cid: CID): 'intact' | 'damaged' | 'absent' {
    const key = blockKey(cid)
    if (this.#unwritten(key) !== undefined) return 'intact'
    if (this.#find(key) === undefined) return 'absent'
    return this.#readAgain(cid) === undefined ? 'damaged' : 'intact'
  }

  /** Like `get`, but reads the file that is on disk now, and also compares the block with its hash. */
  readIntact(cid: CID): Uint8Array | undefined {
    const bytes = this.#readAgain(cid)
    if (bytes === undefined || matchesCid(cid, bytes)) return bytes
    const place = this.#find(blockKey(cid))
    if (place !== undefined) this.forget(blockKey(cid), place)
    return undefined
  }

  #readAgain(cid: CID): Uint8Array | undefined {
    const place = this.#find(blockKey(cid))
    if (place !== undefined) {
      this.lookAt(place.pack)
      // The descriptor may belong to a file that was replaced.
      this.packs.closePack(place.pack)
    }
    return this.get(cid)
  }

  /**
   * Stores a copy of a block, whose bytes the caller has verified. The block can be read at once, and is durable
   * after the next `commit`. Waits while too many bytes are not on disk. Resolves to false if the block already existed.
   *
   * @param isCold - nobody is expected to read the block soon
   */
  async put(cid: CID, bytes: Uint8Array, isCold = false): Promise<boolean> {
    const key = blockKey(cid)
    this.pace.noteUse()
    if (this.sizeOf(cid, key) !== undefined) return false
    if (isCold) this.#next.blocks.coldBytes += bytes.length
    this.#add(key, bytes, cid)
    await this.room()
    return true
  }

  /** Resolves when the store can accept more blocks without using much memory. */
  async room(): Promise<void> {
    while (this.#next.weight + (this.#writing?.weight ?? 0) > UNWRITTEN_BYTES) {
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
   * Deletes all blocks that the permit allows, yields their multihashes, then frees their space. Asks the permit and deletes
   * the block in one synchronous step. Keeps blocks that are stored during the sweep. Only one sweep may run at a time.
   *
   * @param list - delete only these blocks. A `WipeList` also leaves no remains of them
   */
  sweep(permit: DeletionPermit, signal: AbortSignal, list?: SweptBlocks): AsyncGenerator<Uint8Array> {
    const store: SweptStore = {
      permit,
      index: this.index,
      packs: this.packs,
      tables: this.tables,
      pace: this.pace,
      mark: () => this.mark,
      commit: (since) => this.commit([], since),
      room: () => this.room(),
      placeOnDisk: (key) => (this.#unwritten(key) === undefined ? this.#find(key) : undefined),
      rewrite: (key, bytes) => this.#add(key, bytes),
      forget: (key, place) => this.forget(key, place),
      delete: (key) => this.#delete(key, permit),
      beginPack: () => this.#beginPack(),
      isKept: (pack) => this.#kept.has(pack),
      removePack: (pack) => this.#remove(pack, permit),
      adoptGrowth: (pack) => this.#adoptGrowth(pack, this.packs.sizeOnDisk(pack))
    }
    return sweep(store, signal, list)
  }

  /** Deletes one block if the permit allows it. That is durable after the next `commit`, and the next sweep frees the space. */
  delete(cid: CID, permit: DeletionPermit): boolean {
    return permit.allows(cid.multihash.bytes) && this.#delete(blockKey(cid), permit)
  }

  /** The multihashes of all blocks on disk. */
  async *multihashes(): AsyncGenerator<Uint8Array> {
    for await (const page of this.index.places(new AbortController().signal))
      for (const [key] of page) yield Buffer.from(key, 'latin1')
  }

  // --- losses ---------------------------------------------------------------------------------------------------------------

  /** Removes the location of a block whose bytes are not there, and reports the loss. Returns false if the block has another location by now. */
  forget(key: string, place: Place): boolean {
    if (this.#unwritten(key) !== undefined || this.#isDeleted(key) || !isSamePlace(this.index.place(key), place))
      return false
    this.#next.deleted.add(key)
    // The pack may be put back from a backup.
    this.#next.notes.push(packChange(place.pack))
    this.tables.revoke(place.pack)
    this.#lose()
    return true
  }

  /** Reports a loss if the pack is gone or has become shorter. */
  lookAt(pack: number): void {
    const known = this.packs.sizes.get(pack)
    const bytes = this.packs.sizeOnDisk(pack)
    if (known === 0 && this.#writing === undefined) this.#adoptGrowth(pack, bytes)
    if (known === undefined || (bytes !== undefined && bytes >= known)) return
    this.packs.setSize(pack, bytes)
    if (this.#newest?.number === pack) this.#beginPack()
    this.#lose()
  }

  #adoptGrowth(pack: number, bytesOnDisk = 0): boolean {
    if (bytesOnDisk <= (this.packs.sizes.get(pack) ?? bytesOnDisk)) return false
    this.packs.closePack(pack)
    this.packs.setSize(pack, bytesOnDisk)
    this.#onPackBack?.()
    return true
  }

  /** Protects a pack from compaction until the next start. */
  keepPack(pack: number): void {
    this.#kept.add(pack)
  }

  /** Reports that unknown blocks may be lost. Resolves when the next start would know it too. */
  noteLoss(): Promise<void> {
    this.#lose()
    return this.commit()
  }

  /** Grows with each loss. */
  get losses(): number {
    return this.#losses
  }

  /** Whether blocks were lost, and the pins that needed them are not known yet. */
  get hasLoss(): boolean {
    return this.#losses > this.#explainedLosses
  }

  /** @returns a function to call when the pins are marked that needed the blocks which were lost until now */
  beginExplainingLoss(): () => Promise<void> {
    const losses = this.#losses
    return async () => {
      this.#explainedLosses = losses
      if (!this.hasLoss) this.#next.notes.push({ type: 'del', key: LOSS_KEY })
      await this.commit()
    }
  }

  #lose(): void {
    this.#losses++
    this.#next.notes.push({ type: 'put', key: LOSS_KEY, value: Uint8Array.of(1) })
    this.#gather()
    this.#onRemoval?.()
    this.#onLoss?.()
  }

  // --- locations ---------------------------------------------------------------------------------------------------------------

  /** Returns the buffer that contains a block, if the block is not on disk yet. */
  #unwritten(key: string): PackBuffer | undefined {
    if (this.#next.blocks.places.has(key)) return this.#next.blocks
    return !this.#next.deleted.has(key) && this.#writing?.blocks.places.has(key) ? this.#writing.blocks : undefined
  }

  /** Returns the location of a block on disk. */
  #find(key: string): Place | undefined {
    const place = this.#isDeleted(key) ? undefined : this.index.place(key)
    if (place === undefined || !this.packs.contains(place)) return undefined
    return place.bytes === 0 && !isEmptyBlock(key) ? undefined : place
  }

  #isDeleted(key: string): boolean {
    return this.#next.deleted.has(key) || this.#writing?.deleted.has(key) === true
  }

  /** Returns false if the block is not on disk, or if it is being written again, because then a caller wants it. */
  #delete(key: string, permit: DeletionPermit): boolean {
    permit.assertValid()
    if (this.#unwritten(key) !== undefined || this.#find(key) === undefined) return false
    this.#next.deleted.add(key)
    this.#onRemoval?.()
    this.#gather()
    return true
  }

  // --- packs ----------------------------------------------------------------------------------------------------------------

  #remove(pack: number, permit: DeletionPermit): void {
    this.packs.remove(pack, permit)
    this.#onRemoval?.()
    this.#next.notes.push(packChange(pack), tableChange(pack))
    this.#gather()
  }

  /** Resolves when no existing pack gets more blocks. */
  async endPack(): Promise<void> {
    await this.commit()
    this.#beginPack()
    await this.commit()
  }

  /** Makes the next group go to a new pack. */
  #beginPack(): void {
    const newest = this.#newest
    this.#newest = undefined
    // A group that is being written uses the file until its sync ends.
    if (newest !== undefined) void Promise.resolve(this.#running).then(() => newest.close())
  }

  async #packToWrite(bytes: number): Promise<PackWriter> {
    if (this.#newest !== undefined && !this.packs.accepts(this.#newest.number, bytes)) this.#beginPack()
    if (this.#newest !== undefined) this.lookAt(this.#newest.number)
    if (this.#newest?.isUnlinked === true) this.#beginPack()
    if (this.#newest !== undefined && this.#newest.bytes >= this.#fullPackBytes) this.#beginPack()
    if (this.#newest !== undefined) return this.#newest
    // Not between the next two steps, because a sweep relies on `lastPack` and `#newest` changing together.
    await this.origin.claimUpTo(this.index.lastPack + 1)
    const number = ++this.index.lastPack
    const pack = this.packs.create(number, (path, io) => new PackWriter(number, path, io))
    this.#newest = pack
    const folder = dirname(this.packs.path(number))
    await this.packs
      .ioOf(number)
      .run(() => syncFolder(folder), this.packs.hasReadyDisk)
      .catch((error: unknown) => {
        // The name of this pack may not survive a loss of power.
        this.#beginPack()
        throw error
      })
    return pack
  }

  // --- writing --------------------------------------------------------------------------------------------------------------

  #add(key: string, bytes: Uint8Array, cid?: CID): void {
    this.leaves.noteNew(key, bytes, cid)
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
      this.#next = new Group(this.#pool, (this.#newest?.bytes ?? 0) + group.bytes)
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
        this.#next.notes = [...group.notes, ...this.#next.notes]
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
    const leaves = this.leaves.take(group.deleted, group.blocks.places)
    // Before blocks are appended whose locations could not be written.
    await repairLog(this.#database).catch((error: unknown) => this.#failed(error))
    const batch: Change[] = []
    // Deletions come first, because a block may have been stored again after its deletion.
    for (const key of group.deleted) batch.push({ type: 'del', key: PLACE_PREFIX + key })
    const appended = group.bytes > 0 ? await this.packs.onSomeDisk(() => this.#append(group)) : []
    const changes = batch.concat(
      appended,
      leaves,
      group.notes,
      group.commits.flatMap(({ changes }) => changes)
    )
    if (changes.length > 0) await this.index.write(changes).catch((error: unknown) => this.#failed(error))
  }

  #failed(error: unknown): never {
    if (this.#database.status === 'closed' && isDiskFull(error)) this.#onStuck?.(error)
    throw error
  }

  /** Appends the blocks to the newest pack and syncs it. Resolves to their locations. */
  async #append(group: Group): Promise<Change[]> {
    const pack = await this.#packToWrite(group.bytes)
    const start = await pack.append(group.blocks, this.packs.hasReadyDisk).catch((error: unknown) => {
      if (this.#newest === pack) this.#newest = undefined
      throw error
    })
    this.packs.setSize(pack.number, pack.bytes)
    group.isInPack = true
    const changes = Array.from(group.blocks.places, ([key, place]) =>
      placeChange(key, { ...place, pack: pack.number, offset: start + place.offset })
    )
    changes.push(packChange(pack.number, pack.bytes))
    return changes
  }
}

/** Earlier versions wrote some blocks without their bytes, with a valid checksum. Such a block is missing: another node must send it again. */
function isEmptyBlock(key: string): boolean {
  const multihash = Digest.decode(Buffer.from(key, 'latin1'))
  return matchesCid(CID.createV1(RAW, multihash), new Uint8Array())
}

function writeError(error: unknown): Error {
  if (error instanceof IpfsRequestError) return error
  const full = isDiskFull(error)
  return new IpfsRequestError(
    `cannot store blocks: ${full ? 'the disk is full' : (error as Error).message}`,
    full ? 'no-space' : 'failed',
    { cause: error }
  )
}
