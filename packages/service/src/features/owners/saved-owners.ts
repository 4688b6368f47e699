/**
 * Saves owners and their claims in a backup, and restores them. A restore ignores the owners' limits, because an owner
 * may legitimately exceed a limit that was lowered later. The trash and uploads without a pin are not saved.
 */

import { type AbortOptions, asError, each, errorMessage, fallbackOn, slicesOf, threadTurns } from '@quorate/base'
import {
  BadRequestError,
  type CidString,
  encodeJson,
  encodeLine,
  hasShareMarks,
  type Owner,
  ownerCodec,
  type Pin,
  type PinOptions,
  parseJson,
  parseOwnerName,
  pinCodec,
  withoutShareMarks
} from '@quorate/client/api'
import type { RestoreResult, SavedClaim } from '@quorate/ports'
import { clusterClock, withLinkOf } from '@quorate/rules'
import { inBatches } from '../../client-role/relay.ts'
import { isExpired } from '../../pins/requests/local-pins.ts'
import type { PinPrivacy } from '../../pins/requests/pin-privacy.ts'
import { completePin } from '../../state/import/complete-pin.ts'
import { splitBatch } from '../../state/log/ops.ts'
import { listedPin, type OwnedContent, ownClaim } from '../../state/owners/owned-content.ts'
import type { NewClaim } from '../../state/owners/owner-ops.ts'
import { merge, ownerClaimant, successorOf } from '../../state/pins/claims.ts'
import { isManaged } from '../../state/pins/marks.ts'
import { encodePin } from '../../state/pins/pin-codec.ts'
import { keepsAllOf } from '../../state/pins/removed-pin.ts'
import type { PinsetState } from '../../state/pinset-state.ts'
import type { OwnerLog } from './owner-log.ts'

const VERSION = 1
/** Maximum number of commands that are being committed at a time. */
const AT_ONCE = 32
const PINS_PER_TURN = 256

export interface SavedOwnersComponents {
  readonly state: Pick<PinsetState, 'owners' | 'get'>
  readonly ownerLog: Pick<OwnerLog, 'create' | 'claim'>
  readonly privacy: Pick<PinPrivacy, 'decide'>
  /** Validates a saved pin and allocates peers to it. */
  readonly allocated: (saved: Pin) => Pin
}

/**
 * Returns what a backup saves of an owner's claims on one CID. The owner's pin and versions are merged into one entry,
 * as for the operators. A superseded claim is saved as an ordinary pin.
 */
export function savedClaimOf(content: OwnedContent): SavedClaim | undefined {
  const pin = listedPin(content) ?? content.claims.find(successorOf)?.pin
  return pin && { owner: content.owner, pin, bytes: content.bytes }
}

/** Yields one line of JSON for each owner, and one for each pin that is pending or has failed. */
export async function* saveOwners({ state }: SavedOwnersComponents, call: AbortOptions): AsyncGenerator<string> {
  for (const name of state.owners.names()) {
    const owner = state.owners.all.get(name)
    if (owner === undefined) continue
    const row = (key: string, json: string): string => `{"version":${VERSION},"owner":"${name}","${key}":${json}}`
    yield row('record', encodeJson(ownerCodec.encode(owner)))
    if (owner.pending + owner.failed === 0) continue
    for await (const page of state.owners.contentPages(name, call))
      for (const { request } of page) if (request) yield row('pending', encodeLine(pinCodec, request.pin).trimEnd())
  }
}

/**
 * Returns the owner's direct claim on the content, as opposed to a version or a follow. Returns undefined if there is
 * none or it has expired.
 */
function lastingPin(content: OwnedContent | undefined): Pin | undefined {
  const pin = content && ownClaim(content, ownerClaimant(content.owner))
  return pin && !isExpired(pin) ? pin : undefined
}

/**
 * For each owner and CID, returns the cluster's pin if that owner already has its own recursive pin, so that a restore
 * can skip the content. A version does not count, because it may be removed at any time.
 */
export async function findClaimed(
  { state }: SavedOwnersComponents,
  asked: readonly { readonly owner: string; readonly cid: CidString }[]
): Promise<readonly (Pin | undefined)[]> {
  const find = async ({ owner, cid }: (typeof asked)[number]) =>
    lastingPin(await state.owners.content(owner, cid))?.mode === 'recursive' ? await state.get(cid) : undefined
  return await inBatches(asked, PINS_PER_TURN, (some) => Promise.all(some.map(find)))
}

/**
 * Restores the saved claims of owners.
 *
 * @returns for each claim, the cluster's pin or the reason why the claim was refused
 */
export async function restoreClaims(
  parts: SavedOwnersComponents,
  saved: readonly SavedClaim[],
  call: AbortOptions
): Promise<readonly RestoreResult[]> {
  const { state, allocated } = parts
  const outcomes = await claimMissing(parts, saved, call, async ({ pin, bytes }, content) => {
    const own = lastingPin(content)
    const linked = withLinkOf(own, pin)
    if (linked !== undefined && keepsAllOf(own, pin))
      return { pin: { ...linked, allocations: [] }, bytes: content?.bytes }
    // If the saved pin is marked as a version or a follow, the owner had no pin of its own at backup time. Any existing
    // claim of the owner may then satisfy it.
    const present = content !== undefined && isManaged(pin) ? listedPin(content) : own
    if (present !== undefined && !isExpired(present) && keepsAllOf(present, pin)) return undefined
    const holders = (await state.get(pin.cid))?.allocations ?? []
    // Merge with the owner's existing direct pin, so that its name and metadata are kept, and it is not published.
    const wanted = own === undefined ? pin : { ...merge([own, pin]), ...(own.private === true && { private: true }) }
    return { pin: allocated({ ...wanted, allocations: holders.length > 0 ? holders : pin.allocations }), bytes }
  })
  const results: RestoreResult[] = []
  await each([...outcomes.entries()], PINS_PER_TURN, async ([at, isNew]) => {
    const pin = await state.get(saved[at]!.pin.cid)
    if (isNew instanceof Error) results[at] = isNew
    else results[at] = pin === undefined ? new Error('it was unpinned during the restore') : { pin, isNew }
  })
  return results
}

/**
 * Restores the owners and the pending pins that are missing. An existing owner keeps its current limits. A pin that had
 * failed is tried again.
 *
 * @returns messages for the user
 */
export async function restoreOwners(
  parts: SavedOwnersComponents,
  json: string,
  call: AbortOptions
): Promise<readonly string[]> {
  const { state, ownerLog } = parts
  const rows = readRows(json)
  const notes: string[] = []
  const owners = rows.filter(({ pin }) => pin === undefined)
  await each(owners, AT_ONCE, async ({ owner, record }) => {
    const { quotaBytes = 0, maxPins = 0, maxCopies = 0, createdMs = clusterClock.now() } = record ?? {}
    const present = state.owners.all.get(owner)
    if (present === undefined) {
      await ownerLog
        .create(owner, { quotaBytes, maxPins, maxCopies }, createdMs, call)
        .catch(fallbackOn('owner-exists'))
      if (record === undefined) notes.push(`the backup lacks the limits of the owner ${owner}. Set them with owner set`)
    } else if (record && (['quotaBytes', 'maxPins', 'maxCopies'] as const).some((key) => present[key] !== record[key]))
      notes.push(`the owner ${owner} keeps its limits, which differ from those of the backup`)
  })
  const waiting = rows.flatMap(({ owner, pin }) => (pin === undefined || isExpired(pin) ? [] : { owner, pin }))
  const outcomes = await claimMissing(parts, waiting, call, async ({ pin }, content) => {
    const own = lastingPin(content)
    if (content?.request !== undefined || keepsAllOf(own, pin)) return undefined
    // A pin that says nothing is decided like a new request, because the cluster may hold its content only privately.
    const decided = await parts.privacy.decide(
      { cid: pin.cid, options: pin as PinOptions },
      { own, source: undefined },
      call
    )
    // A share that was still being created may have been completed and ended since.
    const metadata = hasShareMarks(pin) ? withoutShareMarks(pin.metadata) : pin.metadata
    return { pin: { ...pin, metadata, private: decided.options.private, isForeign: decided.options.isForeign } }
  })
  for (const [at, { owner, pin }] of waiting.entries()) {
    const outcome = outcomes[at]
    if (outcome instanceof Error) notes.push(`the queued pin ${pin.cid} of ${owner} is left out: ${outcome.message}`)
  }
  return notes.sort()
}

/**
 * Commits the claims that `plan` asks for, in batches for each owner.
 *
 * @param plan - returns the claim for a saved pin, or undefined if none is needed
 * @returns for each saved pin, whether a claim was made, or the reason why it was refused
 */
async function claimMissing<Saved extends { readonly owner: string; readonly pin: Pin }>(
  { state, ownerLog }: SavedOwnersComponents,
  saved: readonly Saved[],
  call: AbortOptions,
  plan: (saved: Saved, content: OwnedContent | undefined) => Promise<NewClaim | undefined>
): Promise<readonly (boolean | Error)[]> {
  const outcomes: (boolean | Error)[] = saved.map(() => false)
  const byOwner = Map.groupBy(saved.keys(), (at) => saved[at]!.owner)
  await each([...byOwner], AT_ONCE, async ([owner, positions]) => {
    const planned: (NewClaim & { readonly at: number })[] = []
    for (const batch of slicesOf(positions, PINS_PER_TURN)) {
      await threadTurns.next()
      const some = batch.map(async (at) => {
        try {
          if (!state.owners.all.has(owner)) throw new Error(`there is no owner "${owner}"`)
          const claim = await plan(saved[at]!, await state.owners.content(owner, saved[at]!.pin.cid))
          return claim === undefined ? [] : [{ ...claim, at }]
        } catch (error) {
          outcomes[at] = asError(error)
          return []
        }
      })
      planned.push(...(await Promise.all(some)).flat())
    }
    for (const { length } of splitBatch(planned.map(({ pin }) => encodePin(pin)))) {
      const claims = planned.splice(0, length)
      const errors = await ownerLog.claim(owner, claims, { ...call, isUnlimited: true })
      for (const [position, { at }] of claims.entries()) outcomes[at] = errors[position] ?? true
    }
  })
  return outcomes
}

/**
 * Parses the lines that `saveOwners` has written, given as a JSON array.
 *
 * @throws {BadRequestError}
 */
function readRows(json: string): readonly { owner: string; record: Owner | undefined; pin: Pin | undefined }[] {
  try {
    const rows = parseJson(json, 'the text')
    if (!Array.isArray(rows)) throw new Error('they are not a list')
    return rows.map((row: unknown) => {
      const { version, owner, record, pending } = (row ?? {}) as Record<string, unknown>
      if (version !== VERSION)
        throw new Error(
          `one has the format ${JSON.stringify(version)?.slice(0, 20)}, and this release reads ${VERSION}`
        )
      if (typeof owner !== 'string') throw new Error('one has no name')
      const saved = record === undefined ? undefined : ownerCodec.decode(record)
      if (saved !== undefined && !(saved.createdMs >= 0)) throw new Error(`${saved.name} was created before 1970`)
      const pin = pending === undefined ? undefined : completePin((pending ?? {}) as Record<string, unknown>)
      return { owner: parseOwnerName(owner), record: saved, pin }
    })
  } catch (cause) {
    throw new BadRequestError(`cannot read the owners of the backup: ${errorMessage(cause)}`, { cause })
  }
}
