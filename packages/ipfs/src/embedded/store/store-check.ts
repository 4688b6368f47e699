/**
 * Compares the index with the packs after each start, and corrects the index. The packs are the truth. It runs while the node serves, but no garbage
 * collection runs before it has ended. Called by `upkeep.ts`.
 *
 * It reads the whole index, and of the packs only their sizes, unless it finds one of these:
 *
 * - The entries do not agree with their sum: the index has lost or changed some. All packs are searched.
 * - A pack is longer than the index says, after a crash or because the index is an older copy. Its end is searched.
 * - A pack is missing or too short for a location. The location is removed, and the store reports a loss.
 */

import { closeSync, openSync } from 'node:fs'
import { setImmediate as nextTurn } from 'node:timers/promises'
import type { CID } from 'multiformats/cid'
import {
  type Change,
  type IndexEntry,
  MalformedIndexError,
  PACK_PREFIX,
  PLACE_PREFIX,
  packChange,
  placeChange
} from './block-index.ts'
import type { BlockStore } from './block-store.ts'
import { isReadFailure } from './pack-files.ts'
import { decodePlace, isSamePlace, PLACE_BYTES, type Place } from './pack-format.ts'
import { cidOfKey, searchPack } from './pack-search.ts'
import { isMalformedPin } from './pin-store.ts'

const TURN_MS = 10
/** A small batch fits into the reserve of a full disk. */
const BATCH_CHANGES = 2048

export interface CheckListener {
  /** The index has lost entries, which may include pins. Awaited before the index is corrected. */
  onIndexDamaged?(): Promise<void>
  /** A block can be read again. */
  onFound?(cid: CID, bytes: Uint8Array): void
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
  const { index } = store
  // Later packs have no entries in the view that is scanned.
  const { packs } = store
  const { last, count } = packs.table
  const indexed = new Map<number, number>()
  let isEmpty = true
  let lost = 0
  const scan = await index.scan(async (page) => {
    await packs.measure(signal)
    const lostBefore = lost
    for (const [key, value] of page) {
      isEmpty = false
      if (key.startsWith(PACK_PREFIX)) indexed.set(Number(key.slice(PACK_PREFIX.length)), Number(Buffer.from(value)))
      if (!key.startsWith(PLACE_PREFIX)) continue
      if (value.length !== PLACE_BYTES) throw new MalformedIndexError('the index has a malformed location')
      const place = decodePlace(value)
      if (!packs.contains(place) && store.forget(key.slice(1), place)) lost++
    }
    if (lost > lostBefore) await store.commit()
  }, signal)

  const isAltered = scan.difference !== 0
  if ((isAltered && scan.hasSum) || (isEmpty && count > 0)) {
    await listener.onIndexDamaged?.()
    await index.scan(async (page) => assertWellFormed(page), signal)
  }
  let found = 0
  await packs.measure(signal)
  for (const [pack, end] of packs.sizes) {
    if (pack > last) break
    const known = isAltered ? 0 : (indexed.get(pack) ?? 0)
    if (known < end) found += await adopt(store, { pack, start: known, end }, listener, signal)
    else if (known > end) await store.commit([packChange(pack, end)])
  }
  const changes = [...indexed.keys()].filter((pack) => !store.packs.sizes.has(pack)).map((pack) => packChange(pack))
  if (isAltered) {
    // A lost location is found again only if its block is intact.
    if (scan.hasSum) await store.noteLoss()
    // Last, so that the next start repeats a correction that was interrupted.
    index.correctSum(scan)
    changes.push({ type: 'del', key: PACK_PREFIX })
  }
  if (changes.length > 0) await store.commit(changes)
  return { found, lost }
}

function assertWellFormed(page: readonly IndexEntry[]): void {
  for (const [key, value] of page) {
    if (key.startsWith(PLACE_PREFIX) ? cidOfKey(key.slice(1)) === undefined : isMalformedPin(key, value))
      throw new MalformedIndexError('the index has a malformed entry')
  }
}

/** Adds the blocks in a part of a pack to the index, unless it has an intact copy of them. @returns their number */
async function adopt(
  store: BlockStore,
  part: { readonly pack: number; readonly start: number; readonly end: number },
  listener: CheckListener,
  signal: AbortSignal
): Promise<number> {
  const isKnown = (key: string, place: Place): boolean => isSamePlace(store.index.place(key), place)
  let found = 0
  let changes: Change[] = []
  let cids: CID[] = []
  const flush = async (): Promise<void> => {
    await store.commit(changes)
    for (const cid of cids) {
      const bytes = listener.onFound && store.get(cid)
      if (bytes !== undefined) listener.onFound?.(cid, bytes)
    }
    found += cids.length
    changes = []
    cids = []
  }
  let turnBeganMs = performance.now()
  const file = openSync(store.packs.path(part.pack), 'r')
  try {
    for (const { key, place, bytes } of searchPack({ ...part, file, isKnown })) {
      const cid = bytes && cidOfKey(key)
      if (cid !== undefined && store.get(cid) === undefined) {
        changes.push(placeChange(key, place))
        cids.push(cid)
      }
      if (changes.length >= BATCH_CHANGES) await flush()
      if (performance.now() - turnBeganMs < TURN_MS) continue
      await nextTurn()
      signal.throwIfAborted()
      turnBeganMs = performance.now()
    }
    changes.push(packChange(part.pack, part.end))
  } catch (error) {
    if (!isReadFailure(error)) throw error
    // The rest may have needed blocks. The next start tries again.
    store.keepPack(part.pack)
  } finally {
    closeSync(file)
  }
  await flush()
  return found
}
