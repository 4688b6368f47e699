/**
 * Keeps an owner from marking its pin of somebody else's share as a share of its own. For an ID without the hash of a
 * key, that mark is all that the gateway can check (decision 0103). Called by `local-claims.ts`.
 */

import { ApiError, type CidString, type Pin, readShareId, shareMarks } from '@quorate/client/api'
import { listedPin, type OwnedContent } from '../../state/owners/owned-content.ts'
import { ownerOf } from '../../state/pins/claims.ts'
import type { PinsetState } from '../../state/pinset-state.ts'

/** Returns the share IDs among the CIDs that somebody else has pinned or keeps in a trash. */
export async function foreignShares(
  state: Pick<PinsetState, 'claims' | 'withEntry'>,
  owner: string,
  cids: readonly CidString[]
): Promise<ReadonlySet<CidString>> {
  const foreign = new Set<CidString>()
  for (const cid of new Set(cids.filter(readShareId))) {
    const [claimed, { entry }] = await Promise.all([state.claims(cid), state.withEntry(cid)])
    if (claimed?.claims.some(({ claimant }) => ownerOf(claimant) !== owner) || isMarked(entry?.pin)) foreign.add(cid)
  }
  return foreign
}

const isMarked = (pin: Pin | undefined): boolean => pin?.metadata[shareMarks.path] !== undefined

/**
 * @param own - what the owner has of this CID already. The creator can still change its share while others pin the ID
 * @throws {ApiError} `forbidden` if the pin adds the mark of a share
 */
export function refuseNewMark(pin: Pin, own: OwnedContent | undefined): void {
  if (isMarked(pin) && ![own && listedPin(own), own?.request?.pin, own?.removed?.pin].some(isMarked))
    throw new ApiError('forbidden', `${pin.cid} is the ID of somebody else's share. Create a share of your own`)
}
