/**
 * A tree without a retention period keeps its removed files in the *default history* (decision 0111). Its buckets are
 * *soft*: they give way, oldest version first, when a quota or a disk needs the room.
 */

import { unescapeName } from '@quorate/base/byte-names'
import type { TreeEdit } from '@quorate/ipfs'
import type { ThreadEditor } from '@quorate/ipfs/edit'
import type { StoredTree } from '../../state/trees/stored-tree.ts'
import { historyLimits } from './history-limits.ts'
import { DEFAULT_KEEP_MS, isOfResults, isSoft, RESULTS_MARK } from './removed-files.ts'
import { pruneAfter, timesIn } from './save-versions.ts'

export interface Retention {
  /** How long deleted and overwritten files are kept. */
  readonly keepMs: number
  /** Set for the default history. */
  readonly givesWay?: true
}

/** @param hasLevel - whether the cluster has `DEFAULT_HISTORY_LEVEL` */
export function retentionOf({ keepMs }: StoredTree, keepRemovedMs: number, hasLevel: boolean): Retention {
  if (keepMs !== undefined || keepRemovedMs > 0 || !hasLevel) return { keepMs: keepMs ?? keepRemovedMs }
  return { keepMs: DEFAULT_KEEP_MS, givesWay: true }
}

/** At least this share of a bucket's versions goes at a time, so that not every write has to list a large bucket. */
const LEAST_SHARE = 1 / 64

interface Version {
  readonly place: string
  readonly atMs: number
}

/**
 * Drops the oldest versions of the default history until their sizes add up to `bytes`. Less is freed if they share
 * blocks with what stays, so the caller must measure the result.
 *
 * @returns the sum of their sizes
 */
export async function dropOldest(removed: ThreadEditor, files: ThreadEditor, bytes: number): Promise<number> {
  const expiries = new Set((await timesIn(removed, '/')).filter(isSoft).map(Math.floor))
  let dropped = 0
  async function dropWhole(untilMs: number): Promise<void> {
    for (const path of [`/${untilMs}`, `/${untilMs + RESULTS_MARK}`])
      if (await removed.linkAt(path)) dropped += sizeOf(await removed.apply([{ op: 'rm', path, force: true }]))
  }
  for (const untilMs of expiries) {
    try {
      const { versions, isComplete } = await versionsIn(removed, files, untilMs)
      const edits: TreeEdit[] = []
      let sum = dropped
      for (const { place } of versions) {
        if (sum >= bytes && edits.length >= Math.floor(versions.length * LEAST_SHARE)) break
        sum += (await removed.linkAt(place))!.dagBytes
        edits.push({ op: 'rm', path: place, force: true })
      }
      await removed.apply(edits)
      await pruneAfter(removed, edits)
      dropped = sum
      if (dropped < bytes && !isComplete) await dropWhole(untilMs)
    } catch {
      // A bucket that is damaged, or too large for one change, must give way too.
      await dropWhole(untilMs)
    }
    if (dropped >= bytes) return dropped
  }
  for (const untilMs of expiries) await dropWhole(untilMs)
  return dropped
}

const sizeOf = (entries: readonly { readonly dagBytes: number }[]): number =>
  entries.reduce((sum, { dagBytes }) => sum + dagBytes, 0)

/** Lists the versions and the results of one expiry, oldest first. Results that the tree still has take no room. */
async function versionsIn(
  removed: ThreadEditor,
  files: ThreadEditor,
  expiryMs: number
): Promise<{ readonly versions: readonly Version[]; readonly isComplete: boolean }> {
  const versions: Version[] = []
  let isComplete = true
  for (const untilMs of [expiryMs + RESULTS_MARK, expiryMs]) {
    if ((await removed.linkAt(`/${untilMs}`)) === undefined) continue
    for (const name of await removed.namesAt(`/${untilMs}`)) {
      isComplete &&= versions.length < historyLimits.sortedVersions && !removed.isFull
      if (!isComplete) break
      const isResult = isOfResults(untilMs)
      const live = isResult ? await files.linkAt(unescapeName(name)).catch(() => undefined) : undefined
      for (const time of await removed.namesAt(`/${untilMs}/${name}`)) {
        const place = `/${untilMs}/${name}/${time}`
        if (live === undefined || live.cid !== (await removed.linkAt(place))!.cid)
          versions.push({ place, atMs: Number(time) + Number(isResult) })
      }
    }
  }
  return { versions: versions.sort((a, b) => a.atMs - b.atMs), isComplete }
}

/** Returns whether a past has soft buckets, and an upper bound on the size of its other buckets. */
export async function surveyPast(
  removed: ThreadEditor,
  expiries: readonly number[]
): Promise<{ readonly hasSoft: boolean; readonly firmBytes: number }> {
  if (!expiries.some(isSoft)) return { hasSoft: false, firmBytes: Infinity }
  const firm = expiries.filter((untilMs) => !isSoft(untilMs))
  const links = await Array.fromAsync(firm, (untilMs) => removed.linkAt(`/${untilMs}`))
  return { hasSoft: true, firmBytes: sizeOf(links.filter((link) => link !== undefined)) }
}

/** How much of the default history the next draft of a batch must drop, because earlier drafts have not fitted. */
export interface Shortage {
  /** Identifies the changes that need the room. */
  readonly changes: string
  readonly bytes: number
  readonly rounds: number
  /** The size of the version with all of its history. */
  readonly fullBytes: number
}

/** After this many rounds the steps double, because the versions of a sync free only a small part of their size. */
const EXACT_ROUNDS = 4

/** Returns the shortage after a draft has dropped `droppedBytes`, and is still too large by `excessBytes`. */
export function nextShortage(
  last: Shortage | undefined,
  now: { readonly changes: string; readonly totalBytes: number; readonly droppedBytes: number },
  excessBytes: number
): Shortage {
  const { rounds = 0, fullBytes = now.totalBytes } = last ?? {}
  const bytes = now.droppedBytes + excessBytes * 2 ** Math.max(0, rounds - EXACT_ROUNDS)
  return { changes: now.changes, bytes, rounds: rounds + 1, fullBytes }
}
