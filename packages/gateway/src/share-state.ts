/**
 * Decides whether a share lasts. Every recipient knows the share's ID and can pin it, so a pin of the ID is not enough.
 * The claim must be the one with which the share was created (decision 0103).
 */

import { hash } from 'node:crypto'
import { type CidString, keyHashOfShare, type Pin, parseCid, readShareId, shareMarks } from '@quorate/client/api'
import { codeOf } from '@quorate/http'
import type { OwnerClaims, Pins } from '@quorate/ports'
import { clusterClock } from '@quorate/rules'

const MAX_NAME_CHARACTERS = 200

export interface ShareComponents {
  readonly pins: Pick<Pins, 'get' | 'refresh' | 'claims'>
  readonly peer: { readonly ownerClaims: Pick<OwnerClaims, 'get'> }
}

export async function isShared(parts: ShareComponents, id: CidString, signal: AbortSignal): Promise<boolean> {
  if (clusterClock.hasPassed(readShareId(id)?.expireAtMs ?? Infinity)) return false
  // Another peer may just have created or ended the share.
  await parts.pins.refresh('default', { signal })
  return (await creatorsPin(parts, id, signal)) !== undefined
}

/** The pin has the whole path of the folder among its owner's files. A recipient may learn only the last name. */
export async function nameOfShare(parts: ShareComponents, id: string, signal: AbortSignal): Promise<string> {
  const path = (await creatorsPin(parts, parseCid(id), signal))?.metadata[shareMarks.path]
  const name = path?.split('/').findLast((part) => part !== '')
  const isNamed = name !== undefined && name !== readShareId(id)?.cid
  return isNamed ? name.slice(0, MAX_NAME_CHARACTERS).toWellFormed() : 'Shared files'
}

async function creatorsPin(parts: ShareComponents, id: CidString, signal: AbortSignal): Promise<Pin | undefined> {
  const { pins, peer } = parts
  const pin = await pins.get(id)
  if (pin === undefined) return undefined
  const found = await pins.claims(id, { signal }).catch((error: unknown) => {
    if (codeOf(error) !== 'forbidden') throw error
  })
  // A storing member is told the pin, but not who claims it.
  if (found === undefined) return pin
  for (const { holder, id: owner } of found.claims) {
    if (holder === 'operators' || holder === 'mirror') return pin
    // The pinset leaves out an owner's metadata.
    const owned = holder === 'owner' ? await peer.ownerClaims.get(owner, id, { signal }) : undefined
    if (owned !== undefined && isOfCreator(owned.pin)) return owned.pin
  }
  return undefined
}

/** An ID without the hash of a key comes from a client up to release 0.24.0. `foreign-shares.ts` guards its mark. */
function isOfCreator({ cid, metadata }: Pin): boolean {
  const expected = keyHashOfShare(cid)
  if (expected === undefined) return metadata[shareMarks.path] !== undefined
  const actual = hash('sha256', metadata[shareMarks.key] ?? '', 'buffer')
  return actual.subarray(0, expected.length).equals(expected)
}
