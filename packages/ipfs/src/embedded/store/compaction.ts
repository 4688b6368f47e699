/**
 * Frees the space of deleted blocks by compacting packs (the files that contain blocks). If a pack has much garbage,
 * its live blocks, which are those that the index still points to, are copied into the newest pack. The old pack is
 * deleted once the new locations are durable. Called by `sweep.ts` and `wipe-packs.ts`.
 *
 * To find the live blocks without reading the whole index, compaction lists the blocks in the pack itself
 * (`pack-listing.ts`). As a check, the sizes of the live blocks in that list must add up to the total that the sweep
 * computed from the index. If the totals differ, the pack is damaged, and the whole index is scanned for its blocks
 * instead.
 */

import { dirname } from 'node:path'
import { freeBytes } from '@quorate/base'
import { withRoom } from '@quorate/base/disk'
import type { BlockIndex } from './block-index.ts'
import type { DeletionPermit } from './deletion-permit.ts'
import type { Disk } from './disk.ts'
import { isReadFailure, isReadOnly } from './disk-faults.ts'
import { despiteBusyDisks } from './disk-io.ts'
import type { Pace, Turn } from './pace.ts'
import type { PackFiles } from './pack-files.ts'
import { HEADER_BYTES, isSamePlace, type Place } from './pack-format.ts'
import { listPack } from './pack-listing.ts'
import { type PackEntry, PackList, type PackTables } from './pack-tables.ts'

/**
 * The operations of the block store that a sweep, a compaction and a wipe need. Each `key` is the `blockKey` of a
 * block.
 */
export interface SweptStore {
  readonly permit: DeletionPermit
  readonly index: BlockIndex
  readonly packs: PackFiles
  readonly tables: PackTables
  readonly pace: Pace
  mark(): number
  /**
   * Resolves when all changes so far are durable.
   *
   * @param since - an earlier result of `mark`, which counts the failed writes
   * @throws if a write has failed since that call of `mark`
   */
  commit(since?: number): Promise<void>
  room(): Promise<void>
  /**
   * Returns the location of a block. Undefined if the block is missing, or if a new copy of it is waiting to be
   * written.
   */
  placeOnDisk(key: string): Place | undefined
  /** Writes a new copy of a block to the newest pack. `bytes` is copied, so the caller may free it afterwards. */
  rewrite(key: string, bytes: Uint8Array): void
  /** Reports that the bytes at a block's location are missing or damaged. */
  forget(key: string, place: Place): void
  /**
   * Deletes a block. Returns false and deletes nothing if the block is missing, or if a new copy of it is waiting to be
   * written.
   */
  delete(key: string): boolean
  /** Makes the store write further blocks to a new pack. */
  beginPack(): void
  /** True for a pack that must not be compacted. */
  isKept(pack: number): boolean
  removePack(pack: number): void
  /**
   * Checks whether the file of a pack that is no longer written to has grown, as after a restore from a backup. If so,
   * returns true and starts a new comparison of the index with the packs.
   */
  adoptGrowth(pack: number): boolean
}

/** A pack is compacted when at least this fraction of it is garbage. */
const GARBAGE_SHARE = 0.2
/**
 * Maximum size of a pack as a fraction of the repository's limit. Compaction needs enough free space to copy one pack.
 */
export const COPY_SHARE = 0.05
/**
 * Compaction limits each write to about this many bytes in two cases. On a nearly full disk, there is no room to copy a
 * whole pack at once. While the store is busy, an upload may share a write with compaction, and a large write would
 * delay the upload.
 */
const STEP_BYTES = 256 * 1024
/**
 * The cost of updating one block's index entry, expressed as the number of bytes that can be written in the same time.
 */
const ENTRY_COST_BYTES = 16 * 1024
/**
 * Freeing the space of a large file at once delays other writes. So while uploads or reads are running, the file of a
 * deleted pack is truncated in steps of this size.
 */
const FREED_BYTES = 2 * 1024 * 1024

const recordBytes = ({ key, place }: PackEntry): number => HEADER_BYTES + key.length + place.bytes

/**
 * Compacts every pack of which at least `GARBAGE_SHARE` is garbage.
 *
 * @param sizeOf - returns the total size of a pack's live records, which are the records that the index points to
 * @param firstNew - packs with this or a higher number are skipped, because `sizeOf` may not include all their live
 *   records
 */
export async function compactPacks(
  store: SweptStore,
  sizeOf: (pack: number) => number,
  firstNew: number,
  signal: AbortSignal
): Promise<void> {
  const turn = store.pace.turn(signal)
  const isSparse = (pack: number, bytes: number): boolean => sizeOf(pack) <= bytes * (1 - GARBAGE_SHARE)
  const sparse: number[] = []
  for (const [pack, bytes] of store.packs.sizes) {
    // A pack may end with a table of its blocks. The first test counts that table as garbage, so a pack that passes it
    // is tested again with the table's size left out.
    if (pack < firstNew && isSparse(pack, bytes) && isSparse(pack, store.tables.rangeOf(pack)?.start ?? bytes))
      sparse.push(pack)
    if (turn.isOver) await turn.pause()
  }
  await store.commit()
  const readOnly = new Set<Disk>()
  // Compact the emptiest packs first, because that frees space for copying the others.
  for (const pack of sparse.sort((a, b) => sizeOf(a) - sizeOf(b))) {
    if (turn.isOver) await turn.pause()
    const disk = store.packs.catalog.disk(pack)
    if (disk === undefined || readOnly.has(disk)) continue
    try {
      await despiteBusyDisks(() => compactPack(store, pack, sizeOf(pack), turn, signal), signal)
    } catch (error) {
      // Skip a read-only disk or an unreadable pack instead of failing. The disk may recover, and the other disks still
      // need their space freed.
      if (isReadOnly(error) && store.packs.listed.length > 0) readOnly.add(disk)
      else if (!isReadFailure(error)) throw error
      disk.noteFault(error)
    }
  }
}

/**
 * Copies the live blocks of one pack into the newest pack, and deletes the old pack. Does nothing if the pack may
 * contain blocks that are not indexed.
 *
 * @param bytes - the total size of the pack's live records
 */
export async function compactPack(
  store: SweptStore,
  pack: number,
  bytes: number,
  turn: Turn,
  signal: AbortSignal
): Promise<void> {
  // Throws if a disk has disappeared or returned since the permit was issued. The total size of the live blocks
  // (`bytes`) may then be out of date.
  store.permit.assertValid()
  if (!isRemovable(store, pack)) return
  if (bytes > 0) await moveBlocks(store, pack, bytes, turn, signal)
  await removePack(store, pack, turn)
}

/**
 * Deletes a pack. The operating system frees a deleted file's space when its last descriptor is closed, and that delays
 * the syncs of other files. This function therefore keeps the file open while it deletes it. If the store is busy, it
 * then truncates the file in small steps, in the thread pool, before it closes the file.
 */
async function removePack(store: SweptStore, pack: number, turn: Turn): Promise<void> {
  await using file = await store.packs.openFile(pack, 'r+').catch(() => undefined)
  if (!isRemovable(store, pack)) return
  store.removePack(pack)
  // Do not truncate a file that still has another name, such as a hard link in a backup.
  const { size = 0, nlink } = (await file?.use((handle) => handle.stat())) ?? {}
  for (let left = size - FREED_BYTES; nlink === 0 && left > 0 && turn.isBusy; left -= FREED_BYTES) {
    await file?.use((handle) => handle.truncate(left))
    await turn.pause()
  }
}

/**
 * Whether a pack may be deleted. It may not if it could contain blocks that are not indexed. That applies to a pack
 * that the store has protected (`isKept`). It also applies to a pack whose file is larger than recorded: such a file
 * was restored from a backup, and the next start indexes its blocks.
 */
const isRemovable = (store: SweptStore, pack: number): boolean =>
  !store.isKept(pack) && (store.packs.sizeOnDisk(pack) ?? 0) <= (store.packs.sizes.get(pack) ?? -1)

/**
 * Copies the live blocks of a pack into the newest pack. Resolves when their new locations are durable, so that nothing
 * in the index points into the old pack.
 */
async function moveBlocks(
  store: SweptStore,
  pack: number,
  bytes: number,
  turn: Turn,
  signal: AbortSignal
): Promise<void> {
  const mark = store.mark()
  const needed = await neededBlocks(store, pack, bytes, turn, signal)
  const folder = dirname(store.packs.path(pack))
  if (store.packs.freeBytesBeside(pack) <= 2 * (bytes + STEP_BYTES))
    return await moveInSteps(store, needed, folder, turn)
  let unwrittenBytes = 0
  for (const entry of needed) {
    move(store, entry)
    unwrittenBytes += entry.place.bytes + ENTRY_COST_BYTES
    if (unwrittenBytes >= STEP_BYTES && turn.isBusy) {
      await store.commit(mark)
      unwrittenBytes = 0
    }
    await store.room()
    if (turn.isOver) await turn.pause()
  }
  await store.commit(mark)
}

/**
 * Lists the live blocks of a pack, which are the blocks whose index entries point into it.
 *
 * @param bytes - the expected total size of their records
 */
async function neededBlocks(
  store: SweptStore,
  pack: number,
  bytes: number,
  turn: Turn,
  signal: AbortSignal
): Promise<PackList> {
  const listed = new PackList(pack)
  let listedBytes = 0
  for (const entry of await listPack(store, pack, turn)) {
    if (isSamePlace(store.index.place(entry.key), entry.place)) {
      listed.add(entry)
      listedBytes += recordBytes(entry)
    }
    if (turn.isOver) await turn.pause()
  }
  if (listedBytes === bytes) return listed
  const entries: PackEntry[] = []
  for await (const page of store.index.places(signal)) {
    for (const [key, place] of page) if (place.pack === pack) entries.push({ key, place, leaf: undefined })
    if (turn.isOver) await turn.pause()
  }
  const indexed = new PackList(pack)
  for (const entry of entries.sort((a, b) => a.place.offset - b.place.offset)) indexed.add(entry)
  return indexed
}

function move(store: SweptStore, { key, place }: PackEntry): void {
  if (!isSamePlace(store.placeOnDisk(key), place)) return
  const bytes = store.packs.read(place)
  if (bytes === undefined) {
    store.forget(key, place)
    return
  }
  store.rewrite(key, bytes)
  freeBytes(bytes)
}

/**
 * Moves the live blocks of a pack when the disk is too full to copy them all at once. Each step copies the last few
 * blocks of the pack, using the space that the node reserves for a full disk. It then truncates the pack, which frees
 * that much space for the next step. A crash loses nothing, because the pack is truncated only after the new locations
 * are durable.
 */
async function moveInSteps(store: SweptStore, needed: PackList, folder: string, turn: Turn): Promise<void> {
  const { pack } = needed
  const left = [...needed]
  while (left.length > 0) {
    await turn.pause()
    const step: PackEntry[] = []
    let bytes = 0
    while (left.length > 0 && (bytes === 0 || bytes + left.at(-1)!.place.bytes <= STEP_BYTES)) {
      step.push(left.pop()!)
      bytes += recordBytes(step.at(-1)!)
    }
    const last = left.at(-1)?.place
    const end = last === undefined ? 0 : last.offset + last.bytes
    const moveStep = async (): Promise<void> => {
      const mark = store.mark()
      for (const entry of step) move(store, entry)
      await store.commit(mark)
      // If the pack is already shorter than `end`, truncating it would extend it.
      if (isRemovable(store, pack) && end < (store.packs.sizes.get(pack) ?? 0))
        store.packs.truncate(pack, end, store.permit)
    }
    await withRoom(folder, bytes, moveStep, { frees: true })
  }
  await store.commit()
}
