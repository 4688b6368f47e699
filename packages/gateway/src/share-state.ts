/** Decides whether a share lasts, and what its recipient may learn of its name. */

import { type CidString, type Pin, parseCid, readShareId, shareMarks } from '@quorate/client/api'
import { codeOf } from '@quorate/http'
import type { OwnerClaims, Pins } from '@quorate/ports'
import { clusterClock, creatorsPin, isEndedShare } from '@quorate/rules'

const MAX_NAME_CHARACTERS = 200

export interface ShareComponents {
  readonly pins: Pick<Pins, 'get' | 'listed' | 'refresh' | 'claims'>
  readonly peer: { readonly ownerClaims: Pick<OwnerClaims, 'get'> }
}

export async function isShared(parts: ShareComponents, id: CidString, signal: AbortSignal): Promise<boolean> {
  if (clusterClock.hasPassed(readShareId(id)?.expireAtMs ?? Infinity)) return false
  // Another peer may just have created or ended the share.
  await parts.pins.refresh('default', { signal })
  return (await pinOfShare(parts, id, signal)) !== undefined
}

/** The pin has the whole path of the folder among its owner's files. A recipient may learn only the last name. */
export async function nameOfShare(parts: ShareComponents, id: string, signal: AbortSignal): Promise<string> {
  const path = (await pinOfShare(parts, parseCid(id), signal))?.metadata[shareMarks.path]
  const name = path?.split('/').findLast((part) => part !== '')
  const isNamed = name !== undefined && name !== readShareId(id)?.cid
  return isNamed ? name.slice(0, MAX_NAME_CHARACTERS).toWellFormed() : 'Shared files'
}

async function pinOfShare(parts: ShareComponents, id: CidString, signal: AbortSignal): Promise<Pin | undefined> {
  const { pins, peer } = parts
  const pin = await pins.listed(id)
  if (pin === undefined) return undefined
  const found = await pins.claims(id, { signal }).catch((error: unknown) => {
    if (codeOf(error) !== 'forbidden') throw error
  })
  // A storing member is told the pin, but not who claims it.
  if (found === undefined) return isEndedShare(pin) ? undefined : pin
  return await creatorsPin(found.claims, (owner) => peer.ownerClaims.get(owner, id, { signal }))
}
