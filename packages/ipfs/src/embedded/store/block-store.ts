/**
 * Stores the blocks of the embedded node. Many blocks share one file, called a pack (`pack-format.ts`), because with
 * one file per block every block would need its own fsync (`docs/design/ipfs-node.md`). A LevelDB, called the index,
 * stores the location of each block. Used by `node.ts` and `garbage.ts`.
 *
 * A block is treated as stored only if its pack exists and is long enough to contain it. The store reports every lost
 * block, and `upkeep.ts` then marks the pins that needed the block as incomplete.
 *
 * **Writing.** New blocks are buffered in memory and written in batches, called groups. A group is written in two
 * steps. First, the store appends its blocks to the newest pack and syncs the pack. Second, one synced LevelDB batch
 * adds their locations and any changes that were passed to `commit`, such as pins. A pin is therefore never on disk
 * without its blocks, and all writes of a group share the two syncs.
 *
 * A crash between the two steps leaves blocks at the end of a pack that are not in the index. The next start indexes
 * them, so that garbage collection can delete them, and begins a new pack.
 *
 * **Deleting** a block requires a permit from `deletion-gate.ts`, and only removes the block's location from the index.
 * `sweep.ts` then frees the space: it copies the remaining blocks of a pack into the newest pack and deletes the old
 * pack.
 *
 * **Reading** is synchronous for two reasons. First, reading a block takes less time than a round trip to the thread
 * pool. Second, garbage collection must check and delete a block in one step. Downloads and the block server only call
 * `locate`, and read the packs themselves (`pack-reader.ts`).
 */

import { dirname, join } from 'node:path'
import { errorCode, invariant } from '@quorate/base'
import { isDiskFull, repairLog, syncFolder } from '@quorate/base/disk'
import type { LevelDatastore } from 'datastore-level'
import type { CID } from 'multiformats/cid'
import { blockKey, matchesCid, rawCidOf } from '../../dag/cids.ts'
import { IpfsRequestError } from '../../errors.ts'
import { BlockIndex, type Change, PLACE_PREFIX, packChange, placeChange } from './block-index.ts'
import { BlockLabels } from './block-labels.ts'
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
import { WipeList } from './wipe-list.ts'
import { WrittenLists } from './written-lists.ts'

/** When a pack reaches this size, further blocks are written to a new pack. */
const MAX_PACK_BYTES = 64 * 1024 * 1024
/**
 * Buffered blocks are written when they reach `GATHER_BYTES` in total or have waited for `GATHER_MS`. A call of
 * `commit` writes them at once.
 */
const GATHER_BYTES = 4 * 1024 * 1024
const GATHER_MS = 100
/** `put` waits while more than this many bytes are buffered and not yet on disk. */
const UNWRITTEN_BYTES = 16 * 1024 * 1024
/**
 * This key is written to the index when a block is lost. It is deleted when the pins that needed the block have been
 * marked as incomplete. If the key exists at startup, those pins still have to be found.
 */
const LOSS_KEY = '/loss'

interface Commit {
  readonly changes: readonly Change[]
  /**
   * The number of failed writes (`BlockStore.mark`) at the moment when the caller began to rely on buffered blocks. If
   * the number has risen since, those blocks may be lost, and the commit is rejected.
   */
  readonly since: number
  readonly resolve: () => void
  readonly reject: (error: unknown) => void
}

/** Blocks and index changes that are written to disk together. A block's key is its multihash as a latin1 string. */
class Group {
  readonly blocks: PackBuffer
  readonly deleted = new Set<string>()
  /**
   * Changes to the index that the store makes for its own bookkeeping. If writing this group fails, these changes and
   * the deletions in `deleted` are retried with the next group.
   */
  notes: Change[] = []
  commits: Commit[] = []
  /** True once the oldest block has waited for `GATHER_MS`. */
  isOld = false
  /**
   * True once the blocks have been appended and the recorded size of the pack includes them. Their locations are
   * written to the index afterwards.
   */
  isInPack = false

  constructor(pool: SegmentPool, offset?: number) {
    this.blocks = new PackBuffer(pool, offset)
  }

  get bytes(): number {
    return this.blocks.bytes
  }

  /**
   * The size of the group for the purposes of `GATHER_BYTES` and `UNWRITTEN_BYTES`. Blocks that are not expected to be
   * read soon (cold blocks) count with only half their size, so their groups can be twice as large. They need larger
   * groups because their writes bypass the page cache, which would otherwise buffer them.
   */
  get weight(): number {
    return this.bytes - this.blocks.coldBytes / 2
  }

  get isDue(): boolean {
    return this.commits.length > 0 || this.weight >= GATHER_BYTES || this.isOld
  }
}

export interface BlockStoreInit {
  readonly folder: string
  /** The database of the index. The caller opens and closes it, and must keep it open while the store is open. */
  readonly database: LevelDatastore
  /**
   * Maximum size of the repository in bytes.
   *
   * @default no limit
   */
  readonly maxBytes?: number
  /** Called when the database was closed after a failed write, and could not be opened again. */
  readonly onStuck?: (error: unknown) => void
  /** Called when a block turns out to be missing or damaged. It may be called in the middle of a read. */
  readonly onLoss?: () => void
  /**
   * Called when a pack has grown unexpectedly, for example after a restore from a backup. It may then contain blocks
   * that are not indexed.
   */
  readonly onPackBack?: () => void
  /** Called when a location that `locate` returned earlier may no longer be valid. */
  readonly onRemoval?: () => void
}

/** Stores blocks in pack files, and their locations in the index. See the header of this file for the design. */
export class BlockStore {
  readonly index: BlockIndex
  readonly packs: PackFiles
  readonly leaves: LeafNotes
  readonly labels: BlockLabels
  readonly tables: PackTables
  readonly origin: PackOrigin
  readonly pace = new Pace()
  readonly written = new WrittenLists()
  readonly #database: LevelDatastore['db']
  readonly #init: BlockStoreInit
  readonly #fullPackBytes: number
  /**
   * Packs that may contain blocks that are not indexed. Compaction skips these packs, because it would destroy such
   * blocks.
   */
  readonly #kept = new Set<number>()
  /**
   * `#losses` is the number of times that blocks were lost since the start. It begins at 1 if an earlier run lost
   * blocks and did not find the affected pins. `#explainedLosses` is the number of these losses whose affected pins
   * have been marked as incomplete.
   */
  #losses = 0
  #explainedLosses = 0
  /**
   * Keys of the blocks that the disk failed to read. These blocks are treated as missing, so that the store accepts a
   * copy from another node. Until a copy arrives, their old locations stay in the index, because the read error may be
   * temporary.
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
  /** The number of blocks that were added since the start, and of those whose write has ended. */
  #addedCount = 0
  #settledCount = 0

  constructor(init: BlockStoreInit) {
    this.index = new BlockIndex(init.database)
    this.packs = new PackFiles(join(init.folder, 'packs'), () => {
      // The check after a disk's return skips the newest pack, so that pack must not be on the missing disk.
      if (this.#newest !== undefined && this.packs.catalog.disk(this.#newest.number) === undefined) this.#beginPack()
      this.#lose()
    })
    this.leaves = new LeafNotes(this.index, () => this.#gather())
    this.labels = new BlockLabels(this.index, () => this.#gather())
    this.tables = new PackTables(init.folder, this.packs, this.index)
    this.origin = new PackOrigin(init.folder)
    this.#init = init
    this.#database = init.database.db
    this.#next = new Group(this.#pool)
    this.#fullPackBytes = Math.min(MAX_PACK_BYTES, (init.maxBytes ?? Number.POSITIVE_INFINITY) * COPY_SHARE)
  }

  open(): void {
    this.index.open()
    this.packs.open()
    this.index.lastPack = Math.max(this.index.lastPack, this.packs.catalog.last)
    if (this.index.get(LOSS_KEY) !== undefined) this.#losses++
  }

  /** Writes all buffered blocks and closes all files. */
  async close(): Promise<void> {
    await this.commit().catch(() => undefined)
    clearTimeout(this.#timer)
    await this.#running
    this.#pool.clear()
    this.#newest?.close()
    this.#newest = undefined
    this.packs.close()
  }

  /** Size of the store in bytes: all packs including their garbage, plus the buffered blocks. */
  get bytes(): number {
    return this.packs.bytes + this.#next.bytes + (this.#writing?.isInPack === false ? this.#writing.bytes : 0)
  }

  /** The number of the pack that new blocks are appended to. */
  get newestPack(): number | undefined {
    return this.#newest?.number
  }

  has(cid: CID): boolean {
    return this.sizeOf(cid) !== undefined
  }

  /** Returns the length of a block without reading it, or undefined if the block is missing. */
  sizeOf(cid: CID, key = blockKey(cid)): number | undefined {
    return (this.#unwritten(key)?.places.get(key) ?? (this.#unreadable.has(key) ? undefined : this.#find(key)))?.bytes
  }

  /**
   * Reads a block. Returns undefined if the block is missing, damaged or unreadable. A damaged block is removed from
   * the index.
   *
   * @throws {DiskBusyError} if the block's disk does not respond
   */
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

  /** Like `get`, but waits and retries instead of throwing when the disk is busy. */
  read(cid: CID, signal: AbortSignal): Promise<Uint8Array | undefined> {
    return despiteBusyDisks(() => this.get(cid), signal)
  }

  /**
   * Returns the location of a block, so that another thread can read it. Undefined if the block is missing, unreadable
   * or not written yet.
   */
  locate(cid: CID): PlaceOnDisk | undefined {
    const key = blockKey(cid)
    return this.#unwritten(key) !== undefined || this.#unreadable.has(key)
      ? undefined
      : this.packs.withFolder(this.#find(key))
  }

  /**
   * Checks a block against its checksum, after reopening its pack in case the file was replaced. A damaged block is
   * treated as missing afterwards, so `put` can store it again.
   */
  verify(cid: CID): 'intact' | 'damaged' | 'absent' {
    const key = blockKey(cid)
    if (this.#unwritten(key) !== undefined) return 'intact'
    if (this.#find(key) === undefined) return 'absent'
    return this.#readAgain(cid) === undefined ? 'damaged' : 'intact'
  }

  /** Like `get`, but reopens the pack in case the file was replaced, and also verifies the block against its hash. */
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
      // The open file descriptor may refer to a file that has since been replaced.
      this.packs.closePack(place.pack)
    }
    return this.get(cid)
  }

  /**
   * Stores a copy of a block. The caller must have verified the bytes. The block can be read at once, and is durable
   * after the next `commit`. The call waits while the write buffer is full.
   *
   * @param isCold - true if the block is not expected to be read soon
   * @returns false if the store already had the block
   */
  async put(cid: CID, bytes: Uint8Array, isCold = false): Promise<boolean> {
    const isNew = this.add(cid, bytes, isCold)
    if (isNew) await this.room()
    return isNew
  }

  /** Like `put`, but does not wait. The caller must wait for `room` after each batch of blocks. */
  add(cid: CID, bytes: Uint8Array, isCold = false): boolean {
    const key = blockKey(cid)
    this.pace.noteUse()
    if (this.sizeOf(cid, key) !== undefined) return false
    if (isCold) this.#next.blocks.coldBytes += bytes.length
    this.#add(key, bytes, cid)
    return true
  }

  /** Resolves when the write buffer has room for more blocks. */
  async room(): Promise<void> {
    while (this.#next.weight + (this.#writing?.weight ?? 0) > UNWRITTEN_BYTES) {
      await new Promise<void>((resolve) => this.#room.push(resolve))
    }
  }

  /**
   * The number of failed writes so far. A failed write loses the blocks that were buffered for it, and this number lets
   * a caller detect that. Read it before storing blocks with `put` or finding them with `has`, and later pass it to
   * `commit`. The commit fails if a write has failed in between.
   */
  get mark(): number {
    return this.#failures
  }

  /**
   * Writes changes to the index. Resolves when the changes, and all blocks stored before the call, are durable.
   *
   * @param since - the value of `mark` (the number of failed writes) when the caller began to rely on blocks that may
   *   not have been on disk yet
   * @throws {IpfsRequestError} if a write has failed since `mark` had that value. None of the changes is then applied.
   *   The code is `no-space` if the disk is full.
   */
  commit(changes: readonly Change[] = [], since = this.#failures): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#next.commits.push({ changes, since, resolve, reject })
      this.#schedule()
    })
  }

  /**
   * Returns a check that throws while any block that the store has now still waits for its sync. Run it just before an
   * action that relies on those blocks being durable.
   */
  syncCheck(action: string): () => void {
    const count = this.#addedCount
    const problem = (): string => `${count - this.#settledCount} blocks are not synced before ${action}`
    return () => invariant(this.#settledCount >= count, problem)
  }

  /**
   * Deletes all blocks that the permit allows, yields their multihashes, and then frees their space. Each block is
   * checked against the permit and deleted in one synchronous step. Blocks that are stored during the sweep are kept.
   * Only one sweep may run at a time.
   *
   * @param list - limits the deletion to these blocks. If it is a `WipeList`, every pack that still contains their
   *   bytes is also rewritten. `ALL_REMAINS` does that for all deleted blocks.
   */
  sweep(permit: DeletionPermit, signal: AbortSignal, list?: SweptBlocks): AsyncGenerator<Uint8Array> {
    let checkCopies: (() => void) | undefined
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
      rewrite: (key, bytes) => {
        this.#add(key, bytes)
        // No check may block an erasure.
        if (!(list instanceof WipeList)) checkCopies = this.syncCheck('their old pack is deleted')
      },
      forget: (key, place) => this.forget(key, place),
      delete: (key) => this.#delete(key, permit),
      beginPack: () => this.#beginPack(),
      isKept: (pack) => this.#kept.has(pack),
      removePack: (pack) => {
        checkCopies?.()
        this.#remove(pack, permit)
      },
      adoptGrowth: (pack) => this.#adoptGrowth(pack, this.packs.sizeOnDisk(pack))
    }
    return sweep(store, signal, list)
  }

  /**
   * Deletes one block if the permit allows it, and returns whether it did. The deletion is durable after the next
   * `commit`. The next sweep frees the space.
   */
  delete(cid: CID, permit: DeletionPermit): boolean {
    return permit.allows(cid.multihash.bytes) && this.#delete(blockKey(cid), permit)
  }

  /** Yields the multihashes of all blocks in the index. */
  async *multihashes(): AsyncGenerator<Uint8Array> {
    for await (const page of this.index.places(new AbortController().signal))
      for (const [key] of page) yield Buffer.from(key, 'latin1')
  }

  // --- losses --------------------------------------------------------------------------------------------------------

  /**
   * Removes the location of a block whose bytes are missing or damaged, and reports the loss. Returns false and does
   * nothing if the block has meanwhile been moved, deleted or stored again.
   */
  forget(key: string, place: Place): boolean {
    if (this.#unwritten(key) !== undefined || this.#isDeleted(key) || !isSamePlace(this.index.place(key), place))
      return false
    this.#next.deleted.add(key)
    this.labels.add(key, 'lost')
    // Delete the index's record of how much of this pack is indexed, so that the next start scans the whole pack. If
    // the operator restores the pack from a backup, that scan finds the lost block again.
    this.#next.notes.push(packChange(place.pack))
    this.tables.revoke(place.pack)
    this.#lose()
    return true
  }

  /**
   * Compares the size of a pack's file with its recorded size. Reports a loss if the file is missing or has become
   * shorter.
   */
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
    this.#init.onPackBack?.()
    return true
  }

  /** Protects a pack from compaction until the next start. */
  keepPack(pack: number): void {
    this.#kept.add(pack)
  }

  /** Reports that blocks may have been lost, without knowing which. Resolves when the loss is recorded on disk. */
  noteLoss(): Promise<void> {
    this.#lose()
    return this.commit()
  }

  /** Number of losses since the start. Callers compare two readings to detect a loss in between. */
  get losses(): number {
    return this.#losses
  }

  /** Whether blocks were lost and the pins that needed them have not been identified yet. */
  get hasLoss(): boolean {
    return this.#losses > this.#explainedLosses
  }

  /**
   * Call this before searching for the pins that needed the lost blocks.
   *
   * @returns a function to call once those pins are marked as incomplete. That function records that the losses from
   *   before the search are handled. A loss that occurs during the search remains unhandled.
   */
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
    this.written.clear()
    this.#next.notes.push({ type: 'put', key: LOSS_KEY, value: Uint8Array.of(1) })
    this.#gather()
    this.#init.onRemoval?.()
    this.#init.onLoss?.()
  }

  // --- locations -----------------------------------------------------------------------------------------------------

  /** Returns the write buffer that contains a block, or undefined if the block is not waiting to be written. */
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

  /**
   * Deletes a block, and returns true. Returns false and deletes nothing if the block is not on disk. The same applies
   * if a new copy of the block is waiting to be written, because the block is then still needed.
   */
  #delete(key: string, permit: DeletionPermit): boolean {
    permit.assertValid()
    if (this.#unwritten(key) !== undefined || this.#find(key) === undefined) return false
    this.#next.deleted.add(key)
    this.labels.set(key, undefined)
    this.#init.onRemoval?.()
    this.#gather()
    return true
  }

  // --- packs ---------------------------------------------------------------------------------------------------------

  #remove(pack: number, permit: DeletionPermit): void {
    this.packs.remove(pack, permit)
    this.#init.onRemoval?.()
    this.#next.notes.push(packChange(pack), tableChange(pack))
    this.#gather()
  }

  /** Ends the newest pack. After this resolves, new blocks are only written to new packs. */
  async endPack(): Promise<void> {
    await this.commit()
    this.#beginPack()
    await this.commit()
  }

  /** Makes the store write the next group to a new pack. */
  #beginPack(): void {
    const newest = this.#newest
    this.#newest = undefined
    // A write to this pack may still be running, and needs the file until its sync completes. Close the file after
    // that.
    if (newest !== undefined) void Promise.resolve(this.#running).then(() => newest.close())
  }

  async #packToWrite(bytes: number): Promise<PackWriter> {
    if (this.origin.isUnsaved) await this.origin.claimUpTo(0)
    if (this.#newest !== undefined && !this.packs.accepts(this.#newest.number, bytes)) this.#beginPack()
    if (this.#newest !== undefined) this.lookAt(this.#newest.number)
    if (this.#newest?.isUnlinked === true) this.#beginPack()
    if (this.#newest !== undefined && this.#newest.bytes >= this.#fullPackBytes) this.#beginPack()
    if (this.#newest !== undefined) return this.#newest
    // There must be no `await` between incrementing `lastPack` and setting `#newest`, so this call comes before both. A
    // sweep relies on the two fields changing together.
    const failure = await this.origin.claimUpTo(this.index.lastPack + 1)
    // A failing disk may lose the index's record of the pack too. The next start would then take it for a stranger's.
    if (errorCode(failure) === 'EIO') throw failure
    const number = ++this.index.lastPack
    const pack = this.packs.create(number, (path, io) => new PackWriter(number, path, io))
    this.#newest = pack
    const folder = dirname(this.packs.path(number))
    await this.packs
      .ioOf(number)
      .run(() => syncFolder(folder), this.packs.hasReadyDisk)
      .catch((error: unknown) => {
        // The folder could not be synced, so this pack could disappear in a power failure. Do not write blocks to it.
        this.#beginPack()
        throw error
      })
    return pack
  }

  // --- writing -------------------------------------------------------------------------------------------------------

  #add(key: string, bytes: Uint8Array, cid?: CID): void {
    this.leaves.noteNew(key, bytes, cid)
    this.#unreadable.delete(key)
    this.#next.blocks.add(key, bytes)
    this.#addedCount++
    this.#gather()
  }

  /**
   * Schedules the write of the next group: at once if the group is due, otherwise after `GATHER_MS`. The short wait
   * lets more blocks share one sync.
   */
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

  /**
   * Writes groups until none is due. Never rejects: a write error rejects the commits that wait for the group instead.
   */
  async #writeAll(): Promise<void> {
    while (this.#next.isDue) {
      clearTimeout(this.#timer)
      this.#timer = undefined
      const group = this.#next
      this.#next = new Group(this.#pool, (this.#newest?.bytes ?? 0) + group.bytes)
      this.#writing = group
      const addedCount = this.#addedCount
      // If an earlier group could not be written, its blocks are lost. Reject each commit whose caller began its work
      // before that failure, because the caller may rely on those blocks.
      for (const { since, reject } of group.commits) {
        if (since !== this.#failures) reject(writeError(this.#lastFailure))
      }
      group.commits = group.commits.filter(({ since }) => since === this.#failures)
      try {
        await this.#write(group)
        this.#writing = undefined
        this.labels.settle(true)
        for (const { resolve } of group.commits) resolve()
      } catch (error) {
        this.#writing = undefined
        this.labels.settle(false)
        // Retry the deletions with the next group. A sweep removes packs on the assumption that the index no longer
        // lists the deleted blocks.
        for (const key of group.deleted) this.#next.deleted.add(key)
        this.#next.notes = [...group.notes, ...this.#next.notes]
        this.#failures++
        this.#lastFailure = error
        for (const { reject } of group.commits) reject(writeError(error))
      }
      this.#settledCount = addedCount
      group.blocks.clear()
      const room = this.#room
      this.#room = []
      for (const resolve of room) resolve()
    }
  }

  async #write(group: Group): Promise<void> {
    const leaves = this.leaves.take(group.deleted, group.blocks.places)
    const labels = this.labels.take()
    // If an earlier write left LevelDB's log unusable, repair the log before appending to the pack. Otherwise the pack
    // would get blocks whose locations cannot be written to the index.
    await repairLog(this.#database).catch((error: unknown) => this.#failed(error))
    const batch: Change[] = []
    // A block may have been deleted and then stored again. The deletions come first in the batch, so that they do not
    // remove the block's new location.
    for (const key of group.deleted) batch.push({ type: 'del', key: PLACE_PREFIX + key })
    const appended = group.bytes > 0 ? await this.packs.onSomeDisk(() => this.#append(group)) : []
    const changes = batch.concat(
      appended,
      leaves,
      labels,
      group.notes,
      group.commits.flatMap(({ changes }) => changes)
    )
    if (changes.length > 0) await this.index.write(changes).catch((error: unknown) => this.#failed(error))
  }

  #failed(error: unknown): never {
    if (this.#database.status === 'closed' && isDiskFull(error)) this.#init.onStuck?.(error)
    throw error
  }

  /** Appends the blocks to the newest pack and syncs it. Resolves to the index changes that record their locations. */
  async #append(group: Group): Promise<Change[]> {
    const pack = await this.#packToWrite(group.bytes)
    const start = await pack.append(group.blocks, this.packs.hasReadyDisk).catch((error: unknown) => {
      if (this.#newest === pack) this.#newest = undefined
      throw error
    })
    this.packs.setSize(pack.number, pack.bytes)
    group.isInPack = true
    const entries = Array.from(group.blocks.places, ([key, { offset, bytes, checksum }]) => ({
      key,
      place: { pack: pack.number, offset: start + offset, bytes, checksum },
      leaf: this.leaves.takenCodecOf(key)
    }))
    this.written.add(pack.number, start, pack.bytes, entries)
    const changes = entries.map(({ key, place }) => placeChange(key, place))
    changes.push(packChange(pack.number, pack.bytes))
    return changes
  }
}

/**
 * Whether the key is the hash of an empty block. Earlier releases wrote some blocks without their bytes but with a
 * valid checksum, so the checksum does not reveal that damage. A stored block of length 0 is therefore accepted only if
 * this function returns true. Otherwise it is treated as missing, and must be fetched again.
 */
function isEmptyBlock(key: string): boolean {
  return matchesCid(rawCidOf(Buffer.from(key, 'latin1')), new Uint8Array())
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
