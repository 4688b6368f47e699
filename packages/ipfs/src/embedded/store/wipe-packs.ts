/**
 * Removes the leftover bytes of deleted blocks, called remains, from the packs. Every pack that may contain remains is
 * compacted, no matter how little garbage it has. Called by `sweep.ts`.
 *
 * To find remains, this module lists the records (stored blocks) in the packs themselves, because the index does not
 * know them all. The index lacks blocks that an earlier collection or an interrupted wipe has deleted, duplicate copies
 * of a block, and blocks that were never indexed. Bytes that belong to no valid record are assumed to be remains,
 * because they could come from any block.
 */

import { readdir, rm, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { errorMessage } from '@quorate/base'
import { syncFolder } from '@quorate/base/disk'
import { IpfsRequestError } from '../../errors.ts'
import { compactPack, type SweptStore } from './compaction.ts'
import type { Disk } from './disk.ts'
import { despiteBusyDisks } from './disk-io.ts'
import type { Turn } from './pace.ts'
import { type PackFiles, packNumber, UNFINISHED_COPY } from './pack-files.ts'
import { isSamePlace } from './pack-format.ts'
import { listPack } from './pack-listing.ts'
import type { WipeList } from './wipe-list.ts'

type Wiped = Pick<WipeList, 'has' | 'isComplete'>

const failure = (reason: string, cause?: unknown): IpfsRequestError => {
  const code = cause instanceof IpfsRequestError ? cause.code : 'failed'
  return new IpfsRequestError(`the blocks are not wiped everywhere: ${reason}`, code, { cause })
}

/**
 * Rewrites every pack that may still contain bytes of a listed block that was deleted. Resolves when the deletion of
 * the old packs is durable. See `compactPacks` for `sizeOf` and `firstNew`.
 *
 * @throws {IpfsRequestError} if such bytes may be left on a disk. All packs that can be rewritten are rewritten before
 *   the error is thrown.
 */
export async function wipePacks(
  store: SweptStore,
  list: Wiped,
  sizeOf: (pack: number) => number,
  firstNew: number,
  signal: AbortSignal
): Promise<void> {
  const { packs, permit } = store
  const { diskChanges } = packs
  const turn = store.pace.turn(signal)
  await store.commit()
  let first: Error | undefined
  for (const pack of packs.sizes.keys()) {
    // Stop if a disk has disappeared or returned, because that invalidates the permit.
    if (pack >= firstNew || packs.diskChanges !== diskChanges) break
    if (turn.isOver) await turn.pause()
    try {
      await despiteBusyDisks(async () => {
        if (store.adoptGrowth(pack)) throw new Error('it has grown, and is compared with the index first')
        if (!(await hasRemains(store, list, pack, sizeOf(pack), turn))) return
        await compactPack(store, pack, sizeOf(pack), turn, signal)
        if (packs.sizes.has(pack)) throw new Error('it may have blocks that the index lacks. Restart this peer')
      }, signal)
    } catch (error) {
      signal.throwIfAborted()
      first ??= failure(`cannot rewrite ${packs.path(pack)}: ${errorMessage(error)}`, error)
    }
  }
  await store.commit()
  // A pack that was just deleted may have been in the middle of a move to another disk. The copy on that disk still
  // contains the wiped bytes. Wait for the move to end: it deletes its copy when it finds that the original is gone.
  await packs.moving.run(async () => {
    for (const disk of new Set([packs.builtIn, ...packs.listed]))
      await despiteBusyDisks(() => settleFolder(packs, disk), signal)
  })
  if (first !== undefined) throw first
  permit.assertValid()
}

/**
 * Whether a pack may still contain bytes of a deleted block that the wipe must remove.
 *
 * @param neededBytes - the total size of the pack's live records, which are the records that the index points to
 */
async function hasRemains(
  store: SweptStore,
  wiped: Wiped,
  pack: number,
  neededBytes: number,
  turn: Turn
): Promise<boolean> {
  const bytes = store.tables.rangeOf(pack)?.start ?? store.packs.sizes.get(pack)
  if (bytes === undefined || bytes === neededBytes) return false
  const records = await listPack(store, pack, turn)
  if (!records.isComplete) return true
  for (const { key, place } of records) {
    if ((!wiped.isComplete || wiped.has(key)) && !isSamePlace(store.index.place(key), place)) return true
    if (turn.isOver) await turn.pause()
  }
  return false
}

/**
 * Finishes a wipe on one disk. It deletes the temporary copy that an interrupted move of a pack may have left, and
 * syncs the folder. The sync makes all deletions of files durable, including deletions by earlier collections.
 */
async function settleFolder(packs: PackFiles, disk: Disk): Promise<void> {
  const { folder, io } = disk
  if (!packs.confirm(disk))
    throw failure(`the disk ${folder} is not used, because ${disk.absence}. Mount it, or remove it from the list`)
  for (const name of await io.run(() => readdir(folder))) {
    const [path, pack] = [join(folder, name), packNumber(name)]
    if (name === UNFINISHED_COPY) await io.run(() => rm(path, { force: true }))
    // The store does not use this pack file, so the wipe has not checked it, and it may contain wiped blocks. Such a
    // file remains, for example, if a pack was moved and a failing disk could not delete the original.
    else if (pack !== undefined && packs.catalog.disk(pack) !== disk && (await io.run(() => stat(path))).size > 0)
      throw failure(`${path} is not in use, so its content is not known. Restart this peer`)
  }
  await io.run(() => syncFolder(folder))
}
