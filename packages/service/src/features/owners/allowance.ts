/**
 * The parts of a sync or publish, and a staged version, may exceed an owner's quota by the size of what they replace
 * (decision 0089). Before such content gets a lasting claim, a server checks that it fits. The state machine checks
 * this too for every claim of an owner that `isBounded` (`recheckedBytes` in `owner-writes.ts`).
 */

import { formatBytes } from '@quorate/base/format-bytes'
import { ApiError, type CidString, errorCodes } from '@quorate/client/api'
import { ownClaim, usageOf } from '../../state/owners/owned-content.ts'
import type { StoredOwner } from '../../state/owners/stored-owner.ts'
import { ownerClaimant } from '../../state/pins/claims.ts'
import type { PinsetState } from '../../state/pinset-state.ts'

/** Returns the total size of an owner's uploads, or undefined if one of them has no temporary claim. */
export async function uploadedBytes(
  owners: PinsetState['owners'],
  owner: string,
  cids: readonly CidString[]
): Promise<number | undefined> {
  let bytes = 0
  for (const cid of cids) {
    const content = await owners.content(owner, cid)
    if (content === undefined || ownClaim(content, ownerClaimant(owner, 'upload')) === undefined) return undefined
    bytes += content.bytes
  }
  return bytes
}

/** The results of `lastingBytes`. Every change of an owner's content replaces the owner's record. */
const lasting = new WeakMap<StoredOwner, number>()

/** Returns what an owner uses beside its tree, without the content that only temporary claims keep. */
export async function lastingBytes(state: PinsetState, name: string, signal: AbortSignal): Promise<number> {
  const owner = state.owners.all.get(name)
  if (!owner?.unpinned) return bytesBesideTree(state, name)
  if (lasting.has(owner)) return lasting.get(owner)!
  const upload = ownerClaimant(name, 'upload')
  let bytes = 0
  for await (const page of state.owners.contentPages(name, { signal }))
    for (const content of page)
      if (content.claims.some(({ claimant }) => claimant !== upload)) bytes += usageOf(content).bytes
  lasting.set(owner, bytes)
  return bytes
}

export const bytesBesideTree = (state: PinsetState, name: string): number =>
  (state.owners.all.get(name)?.bytes ?? 0) - (state.trees().get(name)?.bytes ?? 0)

/** @throws {ApiError} `over-quota` if the usage exceeds the quota after a change that adds this much, or frees some */
export function refuseExcess(owner: StoredOwner | undefined, addedBytes: number): void {
  if (!owner?.quotaBytes || owner.bytes + addedBytes <= owner.quotaBytes) return
  const [usage, quota] = [owner.bytes + addedBytes, owner.quotaBytes].map((bytes) => formatBytes(bytes, 'si'))
  const message = `the owner ${owner.name} would use ${usage} of its quota of ${quota}`
  throw new ApiError('over-quota', `${errorCodes['over-quota'].message}: ${message}`)
}
