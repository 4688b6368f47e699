/**
 * Reads what has become of the former versions of a name. A version that newer ones displace is *dropped*: its pin goes
 * to the trash, and its series remembers its number and a deadline. The two records together make a *soft* retention.
 * The peers keep the content as they do for `cluster.keep_removed`, except in two cases:
 *
 * - A peer whose disk is nearly full releases its copy (`pins/tracker/soft-copies.ts`).
 * - An owner's version is a leftover, and is retained only until `features/owners/sweeper.ts` needs its space.
 *   `cluster.keep_removed` does not apply to it.
 *
 * Purging or erasing deletes the trash entry, which ends the retention. Restoring the pin makes it a version again.
 */

import type { CidString, Pin } from '@quorate/client/api'
import type { Claim, Claimant, TrashEntry } from '@quorate/ports'
import { clusterClock, ownerIn } from '@quorate/rules'
import { OPERATORS, ownerClaimant, withoutOwners } from '../pins/claims.ts'
import { SHARD_OF } from '../pins/marks.ts'
import { isPart } from '../pins/removed-pin.ts'
import type { PinsetState } from '../pinset-state.ts'
import type { FormerVersion, Series } from './series.ts'

export type DroppedState = Pick<PinsetState, 'series' | 'claims' | 'withEntry' | 'owners'>

/** Returns the claimant for the ordinary pins of whoever the series belongs to: an owner or the operators. */
export function plainClaimantOf({ id }: Pick<Series, 'id'>): Claimant {
  const owner = ownerIn(id)
  return owner === undefined ? OPERATORS : ownerClaimant(owner)
}

/** The deadlines of a dropped CID, by owner. The key of the operators is undefined. */
type Deadlines = Map<string | undefined, number>

const indexes = new WeakMap<ReadonlyMap<string, Series>, ReadonlyMap<CidString, Deadlines>>()

/** The result comes from a cached index, because every unpin needs it. */
function deadlinesOf(all: ReadonlyMap<string, Series>, cid: CidString): Deadlines | undefined {
  const index = indexes.getOrInsertComputed(all, () => {
    const byCid = new Map<CidString, Deadlines>()
    for (const { id, former = [] } of all.values()) {
      const owner = ownerIn(id)
      for (const { cid, untilMs } of former) {
        const deadlines = byCid.getOrInsertComputed(cid, () => new Map())
        deadlines.set(owner, Math.max(untilMs, deadlines.get(owner) ?? 0))
      }
    }
    return byCid
  })
  return index.get(cid)
}

/** Returns the deadline of a CID that a name of `owner`, or of the operators, has dropped. Otherwise returns 0. */
export const droppedUntilMs = (state: Pick<PinsetState, 'series'>, cid: CidString, owner?: string): number =>
  deadlinesOf(state.series(), cid)?.get(owner) ?? 0

/** Like `droppedUntilMs`, for a removed pin. A shard has the deadline of its root. */
export const softDeadlineOf = (state: Pick<PinsetState, 'series'>, pin: Pin, owner?: string): number =>
  droppedUntilMs(state, (isPart(pin) && pin.metadata[SHARD_OF]) || pin.cid, owner)

/** What an owner, or the operators, have of a CID. */
interface Holding {
  readonly claims: readonly Claim[]
  /** The trash entry. It is left out if the members have deleted an owner's content. */
  readonly entry: TrashEntry | undefined
  /** The measured size of an owner's content. */
  readonly bytes?: number | undefined
}

async function holdingOf(state: DroppedState, cid: CidString, owner: string | undefined): Promise<Holding> {
  if (owner === undefined)
    return { claims: withoutOwners(await state.claims(cid))?.claims ?? [], entry: (await state.withEntry(cid)).entry }
  const { claims = [], removed, left, bytes = 0 } = (await state.owners.content(owner, cid)) ?? {}
  const entry = claims.length > 0 || (left?.bytes ?? 0) > 0 ? removed : undefined
  return { claims, entry, bytes: Math.max(bytes, entry?.bytes ?? 0) }
}

/**
 * Returns a trash entry whose `keptUntilMs` is the soft deadline of a CID, or undefined if it has none.
 *
 * @param entry - the entry of the CID in the operators' trash
 */
export async function softEntryOf(
  state: DroppedState,
  cid: CidString,
  entry: TrashEntry | undefined
): Promise<TrashEntry | undefined> {
  let latest = entry && { ...entry, keptUntilMs: softDeadlineOf(state, entry.pin) }
  for (const [owner, keptUntilMs] of deadlinesOf(state.series(), cid) ?? []) {
    if (owner === undefined || keptUntilMs <= (latest?.keptUntilMs ?? 0)) continue
    const owned = (await holdingOf(state, cid, owner)).entry
    if (owned !== undefined) latest = { ...owned, keptUntilMs }
  }
  return clusterClock.hasPassed(latest?.keptUntilMs ?? 0) ? undefined : latest
}

/** A former version that can come back. */
export interface Standing {
  readonly version: FormerVersion
  /**
   * `pinned` if an ordinary pin has made it a version again, `dropped` if a rollback can restore it, and `removed` if
   * it is merely in the trash.
   */
  readonly kind: 'pinned' | 'dropped' | 'removed'
  /** The claim or the removed pin whose options a rollback takes over. */
  readonly pin: Pin
  /** Whether a claim keeps the content. */
  readonly isClaimed: boolean
  readonly bytes: number | undefined
  /** The deadline of the version, or the end of a longer `cluster.keep_removed`. */
  readonly untilMs: number
}

/** Returns the recursive, public ordinary pin that the owner of a series, or the operators, have on a CID. */
export async function plainPinOf(state: DroppedState, series: Series, cid: CidString): Promise<Pin | undefined> {
  return plainIn(await holdingOf(state, cid, ownerIn(series.id)), series)
}

const plainIn = ({ claims }: Holding, series: Series): Pin | undefined =>
  claims.find(({ claimant, pin }) => claimant === plainClaimantOf(series) && isWhole(pin) && pin.private !== true)?.pin

const isWhole = ({ mode, type }: Pin): boolean => mode === 'recursive' || type === 'meta-pin'

/** Returns the standing of each given former version of a series, except for those that are gone. */
export async function standingsOf(
  state: DroppedState,
  series: Series,
  versions = series.former ?? []
): Promise<Standing[]> {
  const standings: Standing[] = []
  for (const version of versions) {
    const holding = await holdingOf(state, version.cid, ownerIn(series.id))
    const { claims, entry, bytes } = holding
    const claimed = claims.find(({ pin }) => isWhole(pin))?.pin
    const pin = entry !== undefined && isWhole(entry.pin) ? entry.pin : claimed
    const untilMs = version.untilMs && Math.max(version.untilMs, entry?.keptUntilMs ?? 0)
    const isKept = !clusterClock.hasPassed(untilMs)
    const kind = !version.hadPin && plainIn(holding, series) ? 'pinned' : isKept ? 'dropped' : 'removed'
    if (pin === undefined || (kind === 'removed' && entry === undefined)) continue
    standings.push({ version, kind, pin, isClaimed: claimed !== undefined, bytes, untilMs })
  }
  return standings
}

/** Lists the entries of the operators' trash, and then the dropped versions that only a soft retention keeps. */
export async function* withDropped(
  state: DroppedState,
  trash: AsyncIterable<readonly TrashEntry[]>
): AsyncGenerator<readonly TrashEntry[]> {
  yield* trash
  for (const { former = [] } of state.series().values()) {
    const page: TrashEntry[] = []
    for (const { cid } of former) {
      const { entry } = await state.withEntry(cid)
      const soft = clusterClock.hasPassed(entry?.keptUntilMs ?? 0) && (await softEntryOf(state, cid, entry))
      if (soft) page.push(soft)
    }
    if (page.length > 0) yield page
  }
}
