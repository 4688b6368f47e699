/**
 * The rules that bound an owner's records and its use of the allowance beyond its quota (decision 0104). They apply to
 * an owner from its `owner-count` command on. All servers must compute the same results, so
 * changing a rule or a number here requires a new feature level.
 */

import { formatBytes } from '@quorate/base/format-bytes'
import { errorCodes, type Owner } from '@quorate/client/api'
import { bare } from '../pins/claims.ts'
import { cidToBytes, encodePin } from '../pins/pin-codec.ts'
import { scanPages } from '../store/level-store.ts'
import { OWNED_PREFIX, PIN_PREFIX, type StateStore } from '../store/state-store.ts'
import { decodeOwned, encodeOwned, isListed, isPending, type OwnedContent, ownedKey } from './owned-content.ts'
import type { StoredOwner } from './stored-owner.ts'

const LEAST_LIMIT_BYTES = 10_000_000
/** Room beyond the limit for replacements and uploads, which need new records before the old ones go. */
const SLACK_BYTES = 1_000_000
/**
 * What a trash entry adds to a record, apart from another copy of the CID. It is counted while the pin exists, because
 * a removal is never refused.
 */
const TRASH_ENTRY_BYTES = 128

/** Replaces the error of a failed pin if there is no room for it. It is shorter than the key that the failure frees. */
export const NO_ROOM_FOR_ERROR = "the owner's records are full. Remove pins"

const limitOf = ({ quotaBytes }: Owner): number =>
  quotaBytes === 0 ? Infinity : Math.max(quotaBytes, LEAST_LIMIT_BYTES)

/**
 * Returns the size of the keys and values that a server stores for one owner and one CID: the owner's record, its entry
 * in the index of pending pins, and the copies of its claims in the cluster's pin.
 */
export function storedBytesOf(content: OwnedContent, record = encodeOwned(content)): number {
  if (record === undefined) return 0
  const { owner, cid, claims, removed } = content
  const [keyBytes, cidBytes] = [ownedKey(owner, cid).length, cidToBytes(cid).length]
  let sum = keyBytes + record.length + (isPending(content) ? keyBytes : 0)
  if (claims.length > 0) sum += PIN_PREFIX.length + 2 * cidBytes
  for (const { claimant, pin } of claims) sum += claimant.length + encodePin(bare(pin)).length
  return sum + (removed === undefined && claims.some(isListed) ? TRASH_ENTRY_BYTES + cidBytes : 0)
}

/** Adds up `storedBytesOf` for all records of an owner in the database. */
export async function countStoredBytes({ store }: StateStore, owner: string): Promise<number> {
  let sum = 0
  for await (const page of scanPages(store, `${OWNED_PREFIX}${owner}/`))
    for (const [, record] of page) sum += storedBytesOf(decodeOwned(record), record)
  return sum
}

/** Returns the owner after its records have grown by `addedBytes`, which may be negative. */
export function withStored(owner: StoredOwner, addedBytes: number): StoredOwner {
  const storedBytes = owner.storedBytes + addedBytes
  return { ...owner, storedBytes, grantedBytes: Math.min(owner.grantedBytes, storedBytes) }
}

/**
 * Returns why the owner's records may not grow by `addedBytes`, or undefined if they may.
 *
 * @param hasSlack - true for everything but an additional pin
 */
export function storedExcessOf(owner: StoredOwner, addedBytes: number, hasSlack: boolean): string | undefined {
  const { name, isBounded, storedBytes, grantedBytes } = owner
  const limit = limitOf(owner)
  const most = hasSlack ? Math.max(limit, grantedBytes) + SLACK_BYTES : limit
  if (!isBounded || addedBytes <= 0 || storedBytes + addedBytes <= most) return undefined
  const [has, may, adds] = [storedBytes, limit, addedBytes].map((bytes) => formatBytes(bytes, 'si'))
  return `${errorCodes['over-quota'].message}: the owner ${name} has ${has} of pin records, its limit for these is ${may}, and this pin adds ${adds}. Remove pins, or purge the trash`
}

/** Whether removed pins should skip the trash, so that a removal makes room for a whole pin. */
export const isNearlyFull = (owner: StoredOwner): boolean => owner.storedBytes > 0.9 * limitOf(owner)

/**
 * Returns how much of an allowance is left beside the old content of replaced pins. Together they may use one quota. An
 * allowance is only larger if it includes parts that the new claim counts a second time.
 */
export const sharedAllowance = ({ isBounded, quotaBytes, supersededBytes }: StoredOwner, spareBytes: number): number =>
  isBounded ? Math.max(0, Math.min(spareBytes, Math.max(spareBytes, quotaBytes) - supersededBytes)) : spareBytes
