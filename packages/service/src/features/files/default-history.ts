/**
 * A tree without a retention period keeps its removed files in the *default history* (decision 0111). Its buckets are
 * *soft*: they give way, oldest version first, when a quota or a disk needs the room.
 */

import { unescapeName } from '@quorate/base/byte-names'
import { type TreeEdit, TreeEditError } from '@quorate/ipfs'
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

/** An amount of history: the sum of the sizes in the links of some versions, and their number. */
export interface Amount {
  readonly bytes: number
  readonly count: number
}

/**
 * Drops the oldest versions of the default history, until they reach both figures of `wanted`. They free less than
 * their sizes if they share blocks with what stays, so the caller must measure the result.
 *
 * @returns the number of dropped versions
 */
export async function dropOldest(removed: ThreadEditor, files: ThreadEditor, wanted: Amount): Promise<number> {
  const expiries = new Set((await timesIn(removed, '/')).filter(isSoft).map(Math.floor))
  let dropped: Amount = { bytes: 0, count: 0 }
  const isEnough = ({ bytes, count }: Amount): boolean => bytes >= wanted.bytes && count >= wanted.count

  /** @returns false if the buckets have further versions, which were not listed */
  async function dropSome(untilMs: number): Promise<boolean> {
    const { versions, isComplete } = await versionsIn(removed, files, untilMs)
    const edits: TreeEdit[] = []
    let sum = dropped
    for (const { place } of versions) {
      if (isEnough(sum) && edits.length >= Math.floor(versions.length * LEAST_SHARE)) break
      sum = { bytes: sum.bytes + (await removed.linkAt(place))!.dagBytes, count: sum.count + 1 }
      edits.push({ op: 'rm', path: place, force: true })
    }
    await removed.apply(edits)
    await pruneAfter(removed, edits)
    dropped = sum
    return isComplete
  }

  async function dropWhole(untilMs: number): Promise<void> {
    for (const path of [`/${untilMs}`, `/${untilMs + RESULTS_MARK}`]) {
      const gone = (await removed.linkAt(path)) ? await removed.apply([{ op: 'rm', path, force: true }]) : []
      dropped = { bytes: dropped.bytes + sizeOf(gone), count: dropped.count + gone.length }
    }
  }

  for (const untilMs of expiries) {
    let isComplete = false
    try {
      do isComplete = await dropSome(untilMs)
      while (!isComplete && !isEnough(dropped) && !removed.isFull)
    } catch (error) {
      // A bucket that is malformed, or too large for one change, must give way too.
      if (!(error instanceof TreeEditError)) throw error
    }
    if (!isComplete && !isEnough(dropped)) await dropWhole(untilMs)
    if (isEnough(dropped)) return dropped.count
  }
  for (const untilMs of expiries) await dropWhole(untilMs)
  return dropped.count
}

const sizeOf = (entries: readonly { readonly dagBytes: number }[]): number =>
  entries.reduce((sum, { dagBytes }) => sum + dagBytes, 0)

/** Lists the versions and the results of one expiry, oldest first. Results that the tree still has take no room. */
export async function versionsIn(
  removed: ThreadEditor,
  files: ThreadEditor,
  expiryMs: number
): Promise<{ readonly versions: readonly Version[]; readonly isComplete: boolean }> {
  const versions: Version[] = []
  let isComplete = true
  for (const untilMs of [expiryMs + RESULTS_MARK, expiryMs]) {
    if ((await removed.linkAt(`/${untilMs}`)) === undefined) continue
    for (const name of await removed.namesAt(`/${untilMs}`)) {
      isComplete &&= versions.length < historyLimits.sortedVersions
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

/**
 * The search for the least history that a version must drop to fit its quota. The first guess trusts the sizes in the
 * links. If the versions have freed less, as those of a sync do, the number of versions is doubled and then bisected.
 */
export interface Shortage extends Amount {
  /** Identifies the changes that need the room. */
  readonly changes: string
  /** The size of the version with all of its history. */
  readonly fullBytes: number
  /** The greatest number of versions that was too small, and the least that was enough. */
  readonly tooFew: number
  readonly enough: number
}

interface Trial {
  readonly changes: string
  readonly totalBytes: number
  readonly droppedCount: number
  readonly excessBytes: number
}

/** The search ends when at most this share of the dropped versions could have stayed. */
const PRECISION = 1 / 16

/** Returns what the next draft must drop, or undefined if the draft that has dropped `last` is to be committed. */
export function nextShortage(last: Shortage | undefined, trial: Trial): Shortage | undefined {
  const { changes, totalBytes: fullBytes, droppedCount, excessBytes: bytes } = trial
  const fits = bytes === 0
  if (last === undefined) return fits ? undefined : { changes, fullBytes, bytes, count: 0, tooFew: 0, enough: Infinity }
  if (fits && last.count === 0) return undefined
  const tooFew = fits ? last.tooFew : Math.max(droppedCount, last.count)
  // What was enough may have become too few, because the owner has pinned something meanwhile.
  const enough = fits ? last.count : last.enough > tooFew ? last.enough : Infinity
  const isClose = enough < Infinity && enough - tooFew <= Math.max(1, enough * PRECISION)
  if (isClose && fits) return undefined
  const count = isClose ? enough : enough < Infinity ? Math.ceil((tooFew + enough) / 2) : Math.max(1, 2 * tooFew)
  return { ...last, bytes: 0, count, tooFew, enough }
}
