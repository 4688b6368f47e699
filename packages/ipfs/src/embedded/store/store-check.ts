/**
 * Compares the index with the packs after each start, and corrects the index. The packs are the truth. It runs while the node serves, but no garbage
 * collection runs before it has ended. Called by `upkeep.ts`.
 *
 * It reads the whole index a page at a time, and of the packs only their sizes, unless it finds one of these:
 *
 * - The entries do not agree with their sum: the index has lost or changed some. The blocks of all packs are added (`pack-adoption.ts`).
 * - A pack is longer than the index says, after a crash or because the index is an older copy. The blocks at its end are added.
 * - A pack is missing or too short for a location. The location is removed, and the store reports a loss.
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
  /** Gets the progress. */
  readonly rebuild?: IndexRebuild
  /** The index has lost entries, which may include pins. Awaited before the index is corrected. */
  onIndexDamaged?(): Promise<void>
  /** A block can be read again. */
  onFound?(cid: CID): void
}

export interface CheckResult {
  /** Blocks that were in a pack and not in the index. They include garbage that was not compacted yet. */
  readonly found: number
  /** Blocks that were in the index and not in a pack. */
  readonly lost: number
}

/**
 * Call it at once after `open`.
 *
 * @throws an error for which `isDamage` is true if the index cannot be corrected, and must be made again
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
  // Later packs have no entries in the view that is scanned.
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
    // A lost location is found again only if its block is intact.
    if (scan.hasSum) await store.noteLoss()
    // Last, so that the next start repeats a correction that was interrupted.
    index.correctSum(scan)
  }
  if (isAltered || index.get(REBUILD_KEY) !== undefined) await store.commit([{ type: 'del', key: REBUILD_KEY }])
  return { found, lost }
}

/** Removes the entries that point beyond the packs. @returns the number of blocks that are lost with them */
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
