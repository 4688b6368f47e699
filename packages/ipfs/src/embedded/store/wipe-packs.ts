/**
 * Destroys the remains of deleted blocks: it compacts each pack that may have some, however little garbage that is. Called by `sweep.ts`.
 *
 * The packs say which records they have, and not the index. So this also finds the records of an earlier collection or of an interrupted wipe, second
 * copies, and records that never had a location. Bytes that belong to no record may be the remains of any block.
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

const failure = (reason: string, cause?: unknown): IpfsRequestError => {
  const code = cause instanceof IpfsRequestError ? cause.code : 'failed'
  return new IpfsRequestError(`the blocks are not wiped everywhere: ${reason}`, code, { cause })
}

/**
 * The parameters are those of `compactPacks`. Resolves when the removal of the packs is durable.
 *
 * @throws {IpfsRequestError} if remains may be left. The packs that can be rewritten are rewritten before
 */
export async function wipePacks(
  store: SweptStore,
  list: WipeList,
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
    // A change of the disks has ended the permit.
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
  // A pack that is being moved has a copy, which the move deletes when it finds the original gone.
  await packs.moving.run(async () => {
    for (const disk of new Set([packs.builtIn, ...packs.listed]))
      await despiteBusyDisks(() => settleFolder(packs, disk), signal)
  })
  if (first !== undefined) throw first
  permit.assertValid()
}

/** @param neededBytes - the size of the records that a location points to */
async function hasRemains(
  store: SweptStore,
  wiped: WipeList,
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

/** Deletes what an interrupted move has left, and makes the removal of files durable, also that of an earlier collection. */
async function settleFolder(packs: PackFiles, disk: Disk): Promise<void> {
  const { folder, io } = disk
  if (!packs.confirm(disk))
    throw failure(`the disk ${folder} is not used, because ${disk.absence}. Mount it, or remove it from the list`)
  for (const name of await io.run(() => readdir(folder))) {
    const [path, pack] = [join(folder, name), packNumber(name)]
    if (name === UNFINISHED_COPY) await io.run(() => rm(path, { force: true }))
    // Such as the original of a moved pack, which a failing disk has kept.
    else if (pack !== undefined && packs.catalog.disk(pack) !== disk && (await io.run(() => stat(path))).size > 0)
      throw failure(`${path} is not in use, so its content is not known. Restart this peer`)
  }
  await io.run(() => syncFolder(folder))
}
