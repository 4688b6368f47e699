/** Finds the share that a link names, if it lasts, and decides what its recipient may learn of its name. */

import { orUndefined } from '@quorate/base'
import { findShare, type Pin, parseCid, readShareId, shareMarks } from '@quorate/client/api'
import { codeOf } from '@quorate/http'
import type { OwnerClaims, Pins } from '@quorate/ports'
import { clusterClock, creatorsPin, isEndedShare } from '@quorate/rules'
import { isSafe } from '../archive-entries.ts'

const MAX_NAME_CHARACTERS = 200

export interface ShareComponents {
  readonly pins: Pick<Pins, 'get' | 'listed' | 'scan' | 'refresh' | 'claims'>
  readonly peer: { readonly ownerClaims: Pick<OwnerClaims, 'get'> }
}

export interface OpenShare {
  /** The CID of the content, which the recipient must not learn. */
  readonly cid: string
  readonly expireAtMs?: number
  /** Undefined if the content has no name, or this peer cannot read it. */
  readonly name: string | undefined
}

/** Returns undefined if the share has ended, or has never existed. */
export async function openShare(
  parts: ShareComponents,
  id: string,
  signal: AbortSignal
): Promise<OpenShare | undefined> {
  const { pins } = parts
  // Another peer may just have created or ended the share.
  await pins.refresh('default', { signal })
  const listed = (cid: string) => creatorsPinOf(parts, cid, signal)
  const search = (query: Parameters<Pins['scan']>[0]) => pins.scan(query, { signal })
  const pin = await (readShareId(id) ? listed(parseCid(id)) : findShare(id, { search, listed }))
  const share = pin && readShareId(pin.cid)
  if (pin === undefined || share === undefined || clusterClock.hasPassed(share.expireAtMs ?? Infinity)) return undefined
  return { ...share, name: nameOf(pin) }
}

/** The pin has the whole path of the content among its owner's files. A recipient may learn only the last name. */
function nameOf({ metadata }: Pin): string | undefined {
  const name = metadata[shareMarks.path]?.split('/').findLast((part) => part !== '') ?? ''
  const isCid = orUndefined(() => parseCid(name)) !== undefined
  return isCid || !isSafe(name) ? undefined : name.slice(0, MAX_NAME_CHARACTERS).toWellFormed()
}

async function creatorsPinOf(
  { pins, peer }: ShareComponents,
  cid: string,
  signal: AbortSignal
): Promise<Pin | undefined> {
  const pin = await pins.listed(cid)
  if (pin === undefined || isEndedShare(pin)) return undefined
  const found = await pins.claims(cid, { signal }).catch((error: unknown) => {
    if (codeOf(error) !== 'forbidden') throw error
  })
  // A storing member is told the pin, but not who claims it.
  if (found === undefined) return pin
  return await creatorsPin(found.claims, (owner) => peer.ownerClaims.get(owner, cid, { signal }))
}
