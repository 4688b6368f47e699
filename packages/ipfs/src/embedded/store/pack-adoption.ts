/**
 * Adds the blocks of a pack to the index. It lists them from the pack's table (`pack-tables.ts`) if there is one, and
 * otherwise scans the pack. Called by `store-check.ts`.
 */

import { isDiskFull, syncFile } from '@quorate/base/disk'
import type { CID } from 'multiformats/cid'
import { type Change, packChange, placeChange } from './block-index.ts'
import type { BlockStore } from './block-store.ts'
import { isReadFailure, isReadOnly } from './disk-faults.ts'
import { leafChange } from './leaf-notes.ts'
import type { Turn } from './pace.ts'
import { isSamePlace, type Place } from './pack-format.ts'
import { cidOfKey, scanPack } from './pack-scan.ts'
import { isMissing, TABLE_PREFIX, tableChange } from './pack-tables.ts'
import { scrubAtOnce } from './scrub-progress.ts'

/** Number of index changes in one batch. The batch is small enough to fit into the reserved space of a full disk. */
const BATCH_CHANGES = 2048

/**
 * Adds the blocks of a pack to the index, except for blocks of which the store already has an intact copy.
 *
 * @param start - the offset at which to begin. The blocks before it are already indexed.
 * @returns the number of added blocks
 */
export async function adoptPack(
  store: BlockStore,
  { pack, start, end }: { readonly pack: number; readonly start: number; readonly end: number },
  onFound: (cid: CID) => void,
  turn: Turn
): Promise<number> {
  const isKnown = (key: string, place: Place): boolean => isSamePlace(store.index.place(key), place)
  let found = 0
  let changes: Change[] = []
  let blocks: { readonly cid: CID; readonly key: string; readonly place: Place }[] = []
  const flush = async (): Promise<void> => {
    // Skip the blocks that were stored again in the meantime. The new copy was verified, so it is kept.
    const added = blocks.filter(({ cid }) => !store.has(cid))
    await store.commit([...added.map(({ key, place }) => placeChange(key, place)), ...changes])
    for (const { cid } of added) onFound(cid)
    found += added.length
    changes = []
    blocks = []
  }
  const add = (key: string, place: Place): boolean => {
    const cid = cidOfKey(key)
    if (cid === undefined || store.verify(cid) === 'intact') return false
    blocks.push({ cid, key, place })
    return true
  }
  const rest = async (): Promise<void> => {
    // Reads may be waiting for these blocks.
    store.pace.hurry()
    if (blocks.length + changes.length >= BATCH_CHANGES) await flush()
    if (turn.isOver) await turn.pause()
  }

  // If the index has an entry for the pack's table but none for the pack, a block of this pack was lost. Ignore the
  // table then, because an earlier release may have noticed the loss without invalidating the table.
  const hasLostBlock =
    store.index.coveredBytes(pack) === undefined && store.index.get(TABLE_PREFIX + pack) !== undefined
  const table = hasLostBlock ? undefined : await store.tables.read(pack)
  const io = store.packs.ioOf(pack)
  let file: number | undefined
  try {
    // A killed process may have written these blocks without syncing them. Once they are indexed, an upload of the same
    // blocks is acknowledged without a write.
    await io
      .run(() => syncFile(store.packs.path(pack)))
      .catch((error: unknown) => isReadOnly(error) || Promise.reject(error))
    if (table?.end === end) {
      for (const { key, place, leaf } of table.list) {
        if (place.offset >= start && !isKnown(key, place) && add(key, place) && leaf !== undefined)
          changes.push(leafChange(key, leaf))
        await rest()
      }
      changes.push(tableChange(pack, table))
      // Schedule a scrub (a check of all blocks), because the fault that destroyed the index may also have damaged
      // blocks.
      if (found + blocks.length > 0) changes.push(scrubAtOnce())
    } else {
      file = io.call<number>('openSync', store.packs.path(pack), 'r')
      let isDamaged = false
      for (const record of scanPack({ pack, start, end, file, io, isKnown })) {
        if (record === 'damage') isDamaged = true
        else if (record.bytes !== undefined && add(record.key, record.place))
          store.leaves.note(record.key, record.bytes)
        await rest()
      }
      if (isDamaged) store.tables.revoke(pack)
      changes.push(tableChange(pack))
    }
    changes.push(packChange(pack, end))
  } catch (error) {
    if (!isReadFailure(error) && !isMissing(error) && !isDiskFull(error)) throw error
    // The unread part of the pack may contain needed blocks, so protect the pack from compaction. The next start tries
    // again.
    store.keepPack(pack)
  } finally {
    if (file !== undefined) io.close(file)
  }
  await flush()
  return found
}
