/**
 * Explains why a CID is kept, by listing its claims and the names that point to it. It implements
 * `quorate-ctl pin why`.
 */

import type { AbortOptions } from '@quorate/base'
import type { CidString, PinClaim, PinClaims, Replacement } from '@quorate/client/api'
import type { Claim } from '@quorate/ports'
import { clusterClock, ownerIn } from '@quorate/rules'
import { softDeadlineOf } from '../../state/names/dropped-versions.ts'
import { claimantOf, nameFor, pointsInto, seriesWith } from '../../state/names/series.ts'
import {
  type ClaimedPin,
  idIn,
  OPERATORS,
  ownerOf,
  rootClaimant,
  successorOf,
  unlessHidden,
  withoutOwners
} from '../../state/pins/claims.ts'
import { keepsAllOf } from '../../state/pins/removed-pin.ts'
import type { PinsetState } from '../../state/pinset-state.ts'
import { claimOfRoot, type ShardClaims } from '../shards/shard-claims.ts'

export interface WhyComponents {
  readonly state: Pick<PinsetState, 'claims' | 'withEntry' | 'names' | 'series'>
  readonly shards: Pick<ShardClaims, 'rootsOf'>
}

export async function whyKept(
  cid: CidString,
  { state, shards }: WhyComponents,
  call: AbortOptions
): Promise<PinClaims> {
  const [claimed, { entry }] = await Promise.all([state.claims(cid), state.withEntry(cid)])
  const held = [...(claimed?.claims ?? [])]
  // Each sharded root normally has a claim on its shards, but a root from an import or an earlier release may not have
  // these claims yet. If the CID is a shard of such a root, list the root's claim anyway.
  for (const root of claimed === undefined ? [] : await shards.rootsOf(claimed, call)) {
    const [claimant, { pin }] = [rootClaimant(root), await state.withEntry(root)]
    if (pin !== undefined && !held.some((claim) => claim.claimant === claimant))
      held.push({ claimant, pin: claimOfRoot(pin, claimed!.pin) })
  }
  const claims = held.map((claim) => describe(claim, state))
  const keptUntilMs = entry === undefined ? 0 : Math.max(entry.keptUntilMs ?? 0, softDeadlineOf(state, entry.pin))
  if (
    entry !== undefined &&
    !clusterClock.hasPassed(keptUntilMs) &&
    !keepsAllOf(withoutOwners(claimed)?.pin, entry.pin)
  )
    claims.push({ holder: 'trash', id: entry.by, pin: { ...entry.pin, expireAtMs: keptUntilMs } })
  const names = [...state.names().values()].filter(({ published }) => pointsInto(published?.value, cid))
  return { cid, claims, names: names.map(({ label }) => label).sort() }
}

/**
 * Returns a warning if a replacement must leave the pin of `old` as it is, because a website or a follow relies on it.
 * The state keeps an owner's versions and follows by itself, so for an owner only the names are checked.
 */
export function whyNotReplaced(
  state: Pick<PinsetState, 'names' | 'series'>,
  old: CidString,
  owner?: string
): string | undefined {
  const name = nameFor(state.names(), old, owner)
  if (name !== undefined) return `${old} stays pinned, because the name ${name} points to it`
  const isListed = owner === undefined && seriesWith(state.series(), old).some(({ id }) => ownerIn(id) === undefined)
  return isListed ? `${old} stays pinned, because it is a published version or the content of a follow` : undefined
}

/**
 * Lists the replacements of a pin that are still in progress. Each superseded claim stands for one replacement: it
 * keeps the old content until the pin that replaces it (the successor) has enough copies.
 */
export const replacementsIn = (claimed: ClaimedPin): Replacement[] =>
  claimed.claims.filter(successorOf).map(({ claimant, pin: { cid, name } }) => ({
    cid,
    name,
    successor: successorOf({ claimant })!,
    owner: ownerOf(claimant) ?? '',
    isListed: unlessHidden(claimed) !== undefined
  }))

function describe({ claimant, pin }: Claim, state: WhyComponents['state']): PinClaim {
  const owner = ownerOf(claimant)
  if (owner !== undefined) {
    const use = claimant.split(/[/:]/)[2]
    return { holder: use === undefined ? 'owner' : `owner-${use}`, id: owner, pin }
  }
  for (const kind of ['mirror', 'root', 'superseded', 'tree'] as const) {
    const id = idIn(claimant, kind)
    if (id !== undefined) return { holder: kind, id, pin }
  }
  if (idIn(claimant, 'series') === undefined)
    return { holder: claimant === OPERATORS ? claimant : 'upload', id: '', pin }
  const { id = '', follow } =
    seriesWith(state.series(), pin.cid).find((series) => claimantOf(series) === claimant) ?? {}
  return follow === undefined
    ? { holder: 'version', id: state.names().get(id)?.label ?? id, pin }
    : { holder: 'follow', id: follow.path, pin }
}
