/**
 * Decides whether a share lasts. Every recipient knows the share's ID and can pin it, so a pin of the ID is not enough.
 * The claim must be the one with which the share was created (decision 0103).
 */

import { hash } from 'node:crypto'
import { type CidString, keyHashOfShare, type Pin, readShareId, shareMarks } from '@quorate/client/api'
import { codeOf } from '@quorate/http'
import type { OwnerClaims, Pins } from '@quorate/ports'
import { clusterClock } from '@quorate/rules'

export interface ShareComponents {
  readonly pins: Pick<Pins, 'get' | 'refresh' | 'claims'>
  readonly peer: { readonly ownerClaims: Pick<OwnerClaims, 'get'> }
}

export async function isShared({ pins, peer }: ShareComponents, id: CidString, signal: AbortSignal): Promise<boolean> {
  if (clusterClock.hasPassed(readShareId(id)?.expireAtMs ?? Infinity)) return false
  // Another peer may just have created or ended the share.
  await pins.refresh('default', { signal })
  if ((await pins.get(id)) === undefined) return false
  const found = await pins.claims(id, { signal }).catch((error: unknown) => {
    if (codeOf(error) !== 'forbidden') throw error
  })
  // A storing member is told the pin, but not who claims it.
  if (found === undefined) return true
  for (const { holder, id: owner } of found.claims) {
    if (holder === 'operators' || holder === 'mirror') return true
    // The pinset leaves out an owner's metadata.
    const owned = holder === 'owner' ? await peer.ownerClaims.get(owner, id, { signal }) : undefined
    if (owned !== undefined && isOfCreator(owned.pin)) return true
  }
  return false
}

/** An ID without the hash of a key comes from a client up to release 0.24.0. `foreign-shares.ts` guards its mark. */
function isOfCreator({ cid, metadata }: Pin): boolean {
  const expected = keyHashOfShare(cid)
  if (expected === undefined) return metadata[shareMarks.path] !== undefined
  const actual = hash('sha256', metadata[shareMarks.key] ?? '', 'buffer')
  return actual.subarray(0, expected.length).equals(expected)
}
