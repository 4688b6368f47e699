/**
 * Saves versions and follows in a backup, and restores them.
 *
 * A restore first brings back all pins as ordinary pins of the operators or of an owner. Restoring a series then turns
 * those pins into versions again. The ordinary pin is removed afterwards, unless it also existed when the backup was
 * made.
 */

import type { AbortOptions } from '@quorate/base'
import { BadRequestError, type CidString, type Pin, readPinOptions, versionLimits } from '@quorate/client/api'
import type { Claimant } from '@quorate/ports'
import { ownerIn, withoutOwner } from '@quorate/rules'
import { plainClaimantOf, standingsOf } from '../../../state/names/dropped-versions.ts'
import { claimantOf, readSeries, type Series, type Version } from '../../../state/names/series.ts'
import { listedPin } from '../../../state/owners/owned-content.ts'
import { type ClaimedPin, claimOf, withoutOwners } from '../../../state/pins/claims.ts'
import { isManaged, MANAGED_BY } from '../../../state/pins/marks.ts'
import { encodePin } from '../../../state/pins/pin-codec.ts'
import type { ServerParts } from '../../feature.ts'
import type { SavedOwnersComponents } from '../../owners/index.ts'
import { followIdOf, refusalOfFollow } from '../follow/local-follows.ts'
import type { Server } from '../needs.ts'
import { emptySeries, replaced, type SeriesChange, type SeriesWriter } from './series-writer.ts'

const VERSION = 1

export interface SavedSeriesComponents extends Pick<Server, 'state' | 'consensus'>, Pick<ServerParts, 'privacySwitch'> {
  readonly writer: SeriesWriter
  readonly ownerLog: SavedOwnersComponents['ownerLog']
}

/**
 * Returns the claims on a CID of whoever the series belongs to. For an owner, `bytes` is the size that is charged to
 * its quota.
 */
async function heldWith(
  { state }: SavedSeriesComponents,
  { id }: Series,
  cid: CidString
): Promise<(ClaimedPin & { readonly bytes?: number }) | undefined> {
  const owner = ownerIn(id)
  if (owner === undefined) return withoutOwners(await state.claims(cid))
  const content = await state.owners.content(owner, cid)
  const pin = content && listedPin(content)
  return pin && { ...content, pin }
}

/**
 * Yields one line of JSON for each series. Content that is still waiting for its copies is left out, and is restored as
 * an ordinary pin. Dropped versions are left out like the rest of the trash, unless they have been restored.
 */
export async function* saveSeries(parts: SavedSeriesComponents): AsyncGenerator<string> {
  for (const stored of parts.state.series().values()) {
    const restored = (await standingsOf(parts.state, stored)).flatMap(({ kind, version: { number, cid, atMs, by } }) =>
      kind === 'pinned' ? { number, cid, atMs, by } : []
    )
    const series = { ...stored, versions: [...stored.versions, ...restored], former: undefined }
    if (series.versions.length === 0) continue
    const claims = await Promise.all(series.versions.map(({ cid }) => heldWith(parts, series, cid)))
    const pinned = claims.flatMap((claimed) => claimOf(claimed, plainClaimantOf(series))?.cid ?? [])
    const follow = series.follow && { ...series.follow, error: '' }
    // The saved pin is public if one of its claims is, so it does not tell which of them are private.
    const hiddenOf = (claimant: Claimant): CidString[] =>
      claims.flatMap((claimed) =>
        claimOf(claimed, claimant)?.private && !claimed!.pin.private ? claimed!.pin.cid : []
      )
    const withheld = { pins: hiddenOf(plainClaimantOf(series)), versions: hiddenOf(claimantOf(series)) }
    yield JSON.stringify({
      version: VERSION,
      series: { ...series, revision: 0, pending: [], retired: [], follow },
      pinned,
      ...(withheld.pins.length + withheld.versions.length > 0 && { withheld })
    })
  }
}

/**
 * Adds the saved versions to a series, as far as their content is pinned and the series has room for them. It never
 * removes a version, and is safe to repeat.
 *
 * @param isPartial - whether only some pins were restored. If so, only the versions of those pins are added
 * @returns messages for the user about anything that was left out
 */
export async function restoreSeries(
  parts: SavedSeriesComponents,
  json: string,
  isPartial: boolean,
  call: AbortOptions
): Promise<readonly string[]> {
  const { state, consensus, writer } = parts
  const { saved, pinned, withheld } = read(json)
  await writer.change(() => undefined, call)
  const owner = ownerIn(saved.id)
  const label = saved.follow ? (owner ?? '') + saved.follow.path : state.names().get(withoutOwner(saved.id))?.label
  // No message is needed, because the restore of the names has already reported why this name is missing.
  if (label === undefined) return []
  if (ownerIn(label) !== owner)
    return [`${label} has another owner than in the backup, so its versions stay ordinary pins`]
  const left: CidString[] = []
  for (const version of saved.versions) {
    const { cid } = version
    if (isPartial && (await restoredClaim(parts, saved, cid)) === undefined) continue
    const isWithheld = (among: unknown): boolean => Array.isArray(among) && among.includes(cid)
    if (isWithheld(withheld.versions) || isWithheld(withheld.pins))
      await parts.privacySwitch.require(`${label} cannot get its private pins`, call)
    let isAdded = false
    await writer.change(async () => {
      const change = await withVersion(parts, saved, version, label)
      isAdded ||= change !== undefined
      return change?.pin && isWithheld(withheld.versions)
        ? { ...change, pin: { ...change.pin, private: true } }
        : change
    }, call)
    if (isAdded && isWithheld(withheld.pins)) await withholdPlain(parts, saved, cid, call)
    const claimed = await heldWith(parts, saved, cid)
    const restored = pinned.includes(cid) ? undefined : await restoredClaim(parts, saved, cid)
    if (claimOf(claimed, claimantOf(saved)) === undefined) left.push(...(claimed === undefined ? [] : [cid]))
    else if (restored !== undefined)
      await consensus.logUnpinUnchanged(restored, { ...call, claimant: plainClaimantOf(saved) })
  }
  if (left.length === 0) return []
  const reason = saved.follow === undefined ? 'has no room for more versions' : 'is not followed at this CID'
  return [`${label} ${reason}, so these stay ordinary pins: ${left.join(', ')}`]
}

/** Makes the ordinary pin of a CID private again, now that the version keeps the content public. */
async function withholdPlain(parts: SavedSeriesComponents, saved: Series, cid: CidString, call: AbortOptions) {
  const [claimed, owner] = [await heldWith(parts, saved, cid), ownerIn(saved.id)]
  const plain = claimOf(claimed, plainClaimantOf(saved))
  if (plain === undefined) return
  const pin = { ...plain, private: true }
  if (owner === undefined) return await parts.consensus.logPins([encodePin(pin)], call)
  const claim = { pin: { ...pin, allocations: [] }, bytes: claimed?.bytes }
  const [refusal] = await parts.ownerLog.claim(owner, [claim], { ...call, isUnlimited: true })
  if (refusal !== undefined) throw refusal
}

/** Returns the ordinary pin of a CID if a restore has created it from the claim of a version or a follow. */
async function restoredClaim(parts: SavedSeriesComponents, saved: Series, cid: CidString): Promise<Pin | undefined> {
  const claim = claimOf(await heldWith(parts, saved, cid), plainClaimantOf(saved))
  return claim !== undefined && isManaged(claim) ? claim : undefined
}

async function withVersion(
  parts: SavedSeriesComponents,
  saved: Series,
  version: Version,
  label: string
): Promise<SeriesChange | undefined> {
  const all = parts.state.series()
  const current = all.get(saved.id) ?? emptySeries(saved.id, saved.keep)
  const { cid } = version
  // Protected and restored versions stay in addition to the newest `keep`.
  const room = current.keep + Math.max(0, saved.versions.length - saved.keep)
  if (current.versions.length >= room || current.versions.some((other) => other.cid === cid)) return undefined
  if (saved.follow !== undefined && refusalOfFollow(all, saved.id) !== undefined) return undefined
  const pin = await claimFor(parts, saved, cid, label)
  if (pin === undefined) return undefined
  const highest = Math.max(current.lastNumber, saved.lastNumber)
  const former = current.former?.filter((other) => other.cid !== cid)
  const number = [...current.versions, ...(former ?? [])].some((other) => other.number === version.number)
    ? highest + 1
    : version.number
  const versions = [...current.versions, { ...version, number }].sort((a, b) => b.atMs - a.atMs || b.number - a.number)
  const series = {
    ...replaced(current, { versions }),
    lastNumber: Math.max(highest, number),
    follow: saved.follow,
    former
  }
  const bytes = (await heldWith(parts, saved, cid))?.bytes
  // Leave an owner's claim without allocations, so that it takes over those of the existing pin.
  return { series, pin: bytes === undefined ? pin : { ...pin, allocations: [] }, bytes }
}

/**
 * Builds the series' claim from the restored pin. It asks for no additional copies, because this cluster may have fewer
 * peers than the one that was backed up.
 *
 * @returns undefined if the content is not pinned
 */
async function claimFor(
  parts: SavedSeriesComponents,
  saved: Series,
  cid: CidString,
  label: string
): Promise<Pin | undefined> {
  const { follow } = saved
  const pin = (await heldWith(parts, saved, cid))?.pin
  const options = follow && readPinOptions(new URLSearchParams(follow.options))
  if (pin === undefined || (pin.mode === 'direct' && options?.mode !== 'direct')) return undefined
  const manager = follow === undefined ? 'publish' : 'follow'
  const restored = await restoredClaim(parts, saved, cid)
  if (restored?.metadata[MANAGED_BY] === manager && restored.mode === pin.mode) return restored
  const metadata = { ...options?.metadata, [MANAGED_BY]: manager }
  return {
    ...pin,
    name: options?.name ?? withoutOwner(label),
    metadata,
    expireAtMs: options?.expireAtMs && pin.expireAtMs
  }
}

/**
 * Parses and validates a line that `saveSeries` has written.
 *
 * @throws {BadRequestError}
 */
function read(json: string): { saved: Series; pinned: readonly unknown[]; withheld: Record<string, unknown> } {
  const { version, series, pinned, withheld } = (JSON.parse(json) ?? {}) as Record<string, unknown>
  const refuse = (reason: string, cause?: unknown): Error =>
    new BadRequestError(`cannot read the versions or the follow of the backup: ${reason}`, { cause })
  if (version !== VERSION || !Array.isArray(pinned))
    throw refuse(`it has the format ${JSON.stringify(version)?.slice(0, 20)}, and this release reads ${VERSION}`)
  let saved: Series
  try {
    saved = readSeries(series)
  } catch (error) {
    throw refuse((error as Error).message, error)
  }
  const { id, keep, versions, follow } = saved
  const isValid =
    follow === undefined
      ? (keep <= versionLimits.keep || keep === versionLimits.all) &&
        versions.length <= versionLimits.all + versionLimits.dropped
      : keep === 1 && versions.length <= 1
  if (keep < 1 || !isValid) throw refuse(`it keeps ${keep} versions, and has ${versions.length}`)
  if (follow !== undefined && (ownerIn(id) ?? '') + followIdOf(follow.path) !== id)
    throw refuse(`${follow.path} has another ID`)
  return { saved, pinned, withheld: { ...(withheld as object) } }
}
