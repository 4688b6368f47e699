/**
 * Compares the index with the packs after each start, and corrects the index wherever they differ. The node keeps
 * serving requests during this check, but garbage collection waits until it has finished. Called by `upkeep.ts`.
 *
 * The check reads the whole index page by page. Of the packs it normally reads only the sizes. It repairs these
 * problems:
 *
 * - The entries do not match their stored sum of checksums, so the index has lost or changed entries. The blocks of all
 *   packs are indexed again (`pack-adoption.ts`).
 * - A pack is longer than the index says, after a crash or because the index is an older copy. The blocks at the end of
 *   the pack are indexed.
 * - A block's pack is missing or too short. The block is removed from the index, and the store reports a loss.
 */

import type { CID } from 'multiformats/cid'
import {
  type Change,
  type IndexEntry,
  MalformedIndexError,
  PACK_PREFIX,
  PLACE_PREFIX,
  packChange
} from './block-index.ts'
import type { BlockStore } from './block-store.ts'
import { despiteBusyDisks } from './disk-io.ts'
import { IndexRebuild, REBUILD_KEY } from './index-rebuild.ts'
import { adoptPack } from './pack-adoption.ts'
import { decodePlace, PLACE_BYTES } from './pack-format.ts'
import { cidOfKey } from './pack-scan.ts'
import { TABLE_PREFIX } from './pack-tables.ts'
import { isMalformedPin } from './pin-store.ts'

export interface CheckListener {
  /** Receives the progress of the check. */
  readonly rebuild?: IndexRebuild
  /** Called if the index has lost entries, which may include pins. The check awaits it before correcting the index. */
  onIndexDamaged?(): Promise<void>
  /** Called for each block that was added to the index and can therefore be read again. */
  onFound?(cid: CID): void
}

export interface CheckResult {
  /**
   * Number of blocks that were in a pack but not in the index. This includes garbage that had not been compacted yet.
   */
  readonly found: number
  /** Number of blocks that were in the index but not in a pack. */
  readonly lost: number
}

/**
 * Compares the index with the packs, and corrects the index. Call it immediately after `BlockStore.open`.
 *
 * @throws an error for which `isDamage` returns true, if the index cannot be corrected and must be recreated
 */
export async function checkStore(
  store: BlockStore,
  listener: CheckListener,
  signal: AbortSignal
): Promise<CheckResult> {
  const { rebuild = new IndexRebuild() } = listener
  try {
    const result = await compare(store, { ...listener, rebuild }, signal)
    rebuild.activity.finish(result.found === 0 ? '' : `blocks found in the packs: ${result.found}`)
    return result
  } catch (error) {
    rebuild.activity.fail(error)
    throw error
  } finally {
    rebuild.end()
  }
}

async function compare(
  store: BlockStore,
  listener: CheckListener & { readonly rebuild: IndexRebuild },
  signal: AbortSignal
): Promise<CheckResult> {
  const { index, packs } = store
  const { rebuild } = listener
  const turn = store.pace.turn(signal)
  // Only check the packs that exist now, because later packs have no entries in the snapshot that is scanned.
  const { last, count } = packs.catalog
  let isEmpty = true
  let lost = 0
  rebuild.activity.begin('entries checked')
  const scan = await index.scan(async (page) => {
    await despiteBusyDisks(() => packs.measure(signal), signal)
    if (page.length > 0) isEmpty = false
    lost += await removeStale(store, page)
    rebuild.activity.advance(page.length)
    if (turn.isOver) await turn.pause()
  }, signal)

  const isAltered = scan.difference !== 0
  if ((isAltered && scan.hasSum) || (isEmpty && count > 0)) {
    rebuild.hasLostIndex = true
    rebuild.begin()
    await listener.onIndexDamaged?.()
    await index.scan(async (page) => {
      assertWellFormed(page)
      if (turn.isOver) await turn.pause()
    }, signal)
    await store.commit([{ type: 'put', key: REBUILD_KEY, value: Uint8Array.of(1) }])
  }
  let found = 0
  rebuild.activity.begin('packs checked', count)
  await despiteBusyDisks(() => packs.measure(signal), signal)
  for (const [pack, end] of packs.sizes) {
    if (pack > last) break
    const start = isAltered ? 0 : (index.coveredBytes(pack) ?? 0)
    if (isAltered || pack !== store.newestPack) {
      if (start < end) {
        rebuild.begin()
        found += await despiteBusyDisks(
          () => adoptPack(store, { pack, start, end }, (cid) => listener.onFound?.(cid), turn),
          signal
        )
      } else if (start > end) await store.commit([packChange(pack, end)])
    }
    rebuild.activity.advance()
    if (turn.isOver) await turn.pause()
  }
  if (isAltered) {
    // Report a possible loss, because a block whose index entry was lost has only been found again if the block is
    // intact.
    if (scan.hasSum) await store.noteLoss()
    // Correct the sum last, so that the next start repeats the repair if it is interrupted.
    index.correctSum(scan)
  }
  if (isAltered || index.get(REBUILD_KEY) !== undefined) await store.commit([{ type: 'del', key: REBUILD_KEY }])
  return { found, lost }
}

/**
 * Removes the index entries that refer to a missing pack or point past the end of a pack.
 *
 * @returns the number of blocks that turned out to be lost
 */
async function removeStale(store: BlockStore, page: readonly IndexEntry[]): Promise<number> {
  const { packs } = store
  const stale: Change[] = []
  let lost = 0
  for (const [key, value] of page) {
    if (key.startsWith(PLACE_PREFIX)) {
      if (value.length !== PLACE_BYTES) throw new MalformedIndexError('the index has a malformed location')
      const place = decodePlace(value)
      if (!packs.contains(place) && store.forget(key.slice(1), place)) lost++
    } else if (key.startsWith(PACK_PREFIX) || key.startsWith(TABLE_PREFIX)) {
      if (!packs.sizes.has(Number(key.slice(key.lastIndexOf('/') + 1)))) stale.push({ type: 'del', key })
    }
  }
  if (lost > 0 || stale.length > 0) await store.commit(stale)
  return lost
}

function assertWellFormed(page: readonly IndexEntry[]): void {
  for (const [key, value] of page) {
    if (key.startsWith(PLACE_PREFIX) ? cidOfKey(key.slice(1)) === undefined : isMalformedPin(key, value))
      throw new MalformedIndexError('the index has a malformed entry')
  }
}
