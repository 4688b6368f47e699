/** Computes how a publication or a rollback changes the versions of a name. Used by `local-versions.ts`. */

import { ApiError, type CidString, versionLimits } from '@quorate/client/api'
import type { VersionSwitch } from '@quorate/ports'
import { clusterClock, ownerIn } from '@quorate/rules'
import { type DroppedState, plainPinOf, standingsOf } from '../../../state/names/dropped-versions.ts'
import { asFormer, type FormerVersion, type Series, type Version } from '../../../state/names/series.ts'
import { type ClaimedPin, ownerOf } from '../../../state/pins/claims.ts'
import { MAX_BY_LENGTH } from '../../../state/pins/removed-pin.ts'
import { replaced } from './series-writer.ts'

export type Publication = Omit<VersionSwitch, 'isRollback'>

export const newestFirst = (a: { readonly number: number }, b: { readonly number: number }): number =>
  b.number - a.number

/** Returns the versions that a publication drops. A protected version stays, in addition to the newest `keep`. */
export async function droppedBy(state: DroppedState, series: Series, { cid, keep }: Publication): Promise<Version[]> {
  const older = series.versions.filter((other) => other.cid !== cid).slice((keep || series.keep) - 1)
  const claimed = await Array.fromAsync(older, (version) => state.claims(version.cid))
  const owner = ownerIn(series.id)
  // An owner must not learn that the same content is protected for somebody else, or be charged for that.
  const stays = (all: ClaimedPin | undefined): boolean =>
    all?.pin.protected === true &&
    (owner === undefined || all.claims.every(({ claimant }) => ownerOf(claimant) === owner))
  return older.filter((_version, at) => !stays(claimed[at]))
}

/**
 * Makes the CID the newest version, and retires the versions beyond `keep`. If the newest version already has this CID,
 * it keeps its number.
 *
 * @param remembers - whether the cluster has the feature level at which a series lists its former versions
 * @throws {ApiError} `too-large` if the name keeps all its versions, and has no room for another
 */
export async function withVersion(
  state: DroppedState,
  series: Series,
  to: Publication,
  { by, remembers }: { readonly by: string; readonly remembers: boolean }
): Promise<Series> {
  const { cid } = to
  const keep = to.keep || series.keep
  const dropped = await droppedBy(state, series, to)
  if (keep === versionLimits.all && dropped.length > 0)
    throw new ApiError(
      'too-large',
      `${cid} was not published, because the name keeps all its versions and has the maximum of ${keep}. Remove some with quorate-ctl pin rm, or publish with a number for --keep`
    )
  const [newest] = series.versions
  const version =
    newest?.cid === cid
      ? newest
      : { number: series.lastNumber + 1, cid, atMs: clusterClock.now(), by: by.slice(0, MAX_BY_LENGTH).toWellFormed() }
  const versions = [version, ...series.versions.filter((other) => other.cid !== cid && !dropped.includes(other))]
  return {
    ...replaced(series, { versions, pending: without(series.pending, cid) }),
    keep,
    lastNumber: Math.max(series.lastNumber, version.number),
    ...(remembers && { former: without(await formerAfter(state, series, dropped), cid) })
  }
}

/** Adds the dropped versions to the former ones, and forgets those that are gone. Restored ones are forgotten last. */
async function formerAfter(state: DroppedState, series: Series, dropped: readonly Version[]): Promise<FormerVersion[]> {
  const untilMs = Math.ceil(clusterClock.latest()) + versionLimits.droppedMs
  const added = await Array.fromAsync(dropped, async (version): Promise<FormerVersion> => {
    const pin = await plainPinOf(state, series, version.cid)
    return { ...asFormer(version, untilMs), ...(pin && pin.timestampMs <= version.atMs && { hadPin: true }) }
  })
  const standings = await standingsOf(state, series)
  const having = (isPinned: boolean): FormerVersion[] =>
    standings.flatMap(({ kind, version }) => ((kind === 'pinned') === isPinned ? version : []))
  return [...having(true), ...added, ...having(false)].slice(0, versionLimits.dropped)
}

/** Returns the series after a rollback. A former version, which has been staged, gets its place and its number back. */
export function withRestored(series: Series, cid: CidString): Series {
  const former = series.former?.find((version) => version.cid === cid)
  if (former === undefined || series.versions.some((version) => version.cid === cid)) return series
  const { number, atMs, by } = former
  const versions = [...series.versions, { number, cid, atMs, by }].sort(newestFirst)
  return {
    ...replaced(series, { versions, pending: without(series.pending, cid) }),
    former: without(series.former!, cid)
  }
}

const without = <T extends { readonly cid: CidString }>(list: readonly T[], cid: CidString): T[] =>
  list.filter((other) => other.cid !== cid)
