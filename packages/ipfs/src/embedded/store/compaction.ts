/**
 * Frees the space of deleted blocks. A pack with much garbage is compacted: its other blocks are copied into the newest pack, and the pack is deleted
 * when their new locations are durable. Called by `sweep.ts` and `wipe-packs.ts`.
 *
 * The pack itself says which blocks it has (`pack-listing.ts`). That list is not trusted: the blocks in it that the index locates there must add up to
 * the bytes that the sweep has counted in the index. Only if they do not, because the pack is damaged, is the whole index read.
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

/** What a sweep, a compaction and a wipe need from the block store. Keys are those of `blockKey`. */
export interface SweptStore {
  readonly permit: DeletionPermit
  readonly index: BlockIndex
  readonly packs: PackFiles
  readonly tables: PackTables
  readonly pace: Pace
  mark(): number
  /** Resolves when all changes so far are durable. @throws if a write has failed since this `mark` */
  commit(since?: number): Promise<void>
  room(): Promise<void>
  /** Undefined if the block is missing, or if it is being written again. */
  placeOnDisk(key: string): Place | undefined
  /** Writes another copy of a block to the newest pack. It does not keep `bytes`. */
  rewrite(key: string, bytes: Uint8Array): void
  /** Reports that the bytes of a block are not at its location. */
  forget(key: string, place: Place): void
  /** Returns false if the block has no `placeOnDisk`. */
  delete(key: string): boolean
  /** Makes the next write go to a new pack. */
  beginPack(): void
  /** True for a pack that must not be compacted. */
  isKept(pack: number): boolean
  removePack(pack: number): void
  /** Returns true if a pack that gets no more blocks is longer than is known. The store is checked again then. */
  adoptGrowth(pack: number): boolean
}

/** A pack is compacted when at least this share of it is garbage. */
const GARBAGE_SHARE = 0.2
/** A pack is at most this share of the repository, because compaction needs free space for one. */
export const COPY_SHARE = 0.05
/** Compaction copies about this much at a time on a full disk, and while uploads may have to wait for the same write. */
const STEP_BYTES = 256 * 1024
/** Changing the index for a block takes about as long as writing this much. */
const ENTRY_COST_BYTES = 16 * 1024
/** While the store has users, the space of a pack is freed in parts of this size. */
const FREED_BYTES = 2 * 1024 * 1024

const recordBytes = ({ key, place }: PackEntry): number => HEADER_BYTES + key.length + place.bytes

/**
 * @param sizeOf - for a pack, the size of all records that a location points to
 * @param firstNew - packs from this number on may have locations that were not counted, and are left alone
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
    // A table is no garbage.
    if (pack < firstNew && isSparse(pack, bytes) && isSparse(pack, store.tables.rangeOf(pack)?.start ?? bytes))
      sparse.push(pack)
    if (turn.isOver) await turn.pause()
  }
  await store.commit()
  const readOnly = new Set<Disk>()
  // The emptiest packs come first, because this frees space for copying the others.
  for (const pack of sparse.sort((a, b) => sizeOf(a) - sizeOf(b))) {
    if (turn.isOver) await turn.pause()
    const disk = store.packs.catalog.disk(pack)
    if (disk === undefined || readOnly.has(disk)) continue
    try {
      await despiteBusyDisks(() => compactPack(store, pack, sizeOf(pack), turn, signal), signal)
    } catch (error) {
      // The disk may recover, and the others still need their space.
      if (isReadOnly(error) && store.packs.listed.length > 0) readOnly.add(disk)
      else if (!isReadFailure(error)) throw error
      disk.noteFault(error)
    }
  }
}

/** Leaves a pack that may have blocks without a location. @param bytes - the size of the records that a location points to */
export async function compactPack(
  store: SweptStore,
  pack: number,
  bytes: number,
  turn: Turn,
  signal: AbortSignal
): Promise<void> {
  // A disk that was given up and has come back may have other locations than were counted.
  store.permit.assertValid()
  if (!isRemovable(store, pack)) return
  if (bytes > 0) await moveBlocks(store, pack, bytes, turn, signal)
  await removePack(store, pack, turn)
}

/** The system frees a file when its last descriptor is closed, and delays other syncs meanwhile. So this frees it in the thread pool, and in parts. */
async function removePack(store: SweptStore, pack: number, turn: Turn): Promise<void> {
  await using file = await store.packs.openFile(pack, 'r+').catch(() => undefined)
  if (!isRemovable(store, pack)) return
  store.removePack(pack)
  // A file with another name, such as a hard link in a backup, stays whole.
  const { size = 0, nlink } = (await file?.use((handle) => handle.stat())) ?? {}
  for (let left = size - FREED_BYTES; nlink === 0 && left > 0 && turn.isBusy; left -= FREED_BYTES) {
    await file?.use((handle) => handle.truncate(left))
    await turn.pause()
  }
}

/** A pack that has grown was put back from a backup. The next start finds its blocks. */
const isRemovable = (store: SweptStore, pack: number): boolean =>
  !store.isKept(pack) && (store.packs.sizeOnDisk(pack) ?? 0) <= (store.packs.sizes.get(pack) ?? -1)

/** Resolves when it is durable that no location points into the pack. */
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

/** Lists all blocks whose locations point into the pack. @param bytes - the size of their records */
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
 * For a full disk. Each step copies the last blocks with space from the reserve and cuts them off, which gives that space back. A crash loses nothing,
 * because the pack is cut only when the new locations are durable.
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
      // A pack that has lost its end must not grow.
      if (isRemovable(store, pack) && end < (store.packs.sizes.get(pack) ?? 0))
        store.packs.truncate(pack, end, store.permit)
    }
    await withRoom(folder, bytes, moveStep, { frees: true })
  }
  await store.commit()
}
