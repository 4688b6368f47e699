/**
 * Defines the stored record of an owner, which has its limits and its usage (decision 0068). `owner-writes.ts` updates
 * the record, and checks the limits before it adds a claim.
 */

import { ByteReader, ByteWriter } from '@quorate/base'
import { formatBytes } from '@quorate/base/format-bytes'
import { errorCodes, type Owner, parseOwnerName } from '@quorate/client/api'
import * as codec from '../codec.ts'

/** Maximum number of owners. It is limited because every server keeps all owners in memory. */
export const MAX_OWNERS = 20_000
/**
 * A fixed limit for every owner, which applies separately to its pending or failed pins, its uploads without a pin, and
 * its trash entries. These records may use none of the owner's quota, but every server still has to store them.
 */
export const MAX_RECORDS_OF_A_KIND = 100_000

const FIRST_COUNTERS = ['pins', 'bytes', 'pending', 'failed', 'unpinned', 'trashed'] as const
const COUNTERS = [
  ...FIRST_COUNTERS,
  'superseded',
  'supersededBytes',
  'recordBytes',
  'leftovers',
  'leftoverBytes',
  'abandoned'
] as const
/**
 * The usage counters of an owner. `bytes` and the counters that end in `Bytes` are sizes. The others are numbers of
 * CIDs, and `pending + failed <= pins`.
 *
 * - `supersededBytes` is the size of content that only a superseded claim keeps. It is not included in `bytes`, because
 *   the quota applies to the usage that remains after a replacement.
 * - `recordBytes` is the size of the names, metadata and origins of the owner's pins.
 * - `leftovers` and `leftoverBytes` measure content that has no claim any more, but may still be stored (`Leftover`).
 * - `abandoned` is the number of leftovers that cannot be restored from the trash.
 */
export type Usage = Readonly<Record<(typeof COUNTERS)[number], number>>
export const NO_USAGE = Object.fromEntries(COUNTERS.map((counter) => [counter, 0])) as Usage

/**
 * The fields for `owner-bounds.ts`. All are 0 until the owner's `owner-count` command sets `isBounded` to 1.
 *
 * - `storedBytes` is the real size of the owner's records.
 * - `grantedBytes` is the lowest `storedBytes` since the owner was counted, given new limits, or restored from a
 *   backup. An owner above its limit may replace pins as long as it stays near this size.
 * - `borrowedBytes` is the part of `bytes` that has grown beyond the quota, as during a sync. Usage that is beyond the
 *   quota only because the quota was lowered is not borrowed.
 */
const BOUNDS = ['isBounded', 'storedBytes', 'grantedBytes', 'borrowedBytes'] as const
type Bounds = Readonly<Record<(typeof BOUNDS)[number], number>>
export const NO_BOUNDS = Object.fromEntries(BOUNDS.map((field) => [field, 0])) as Bounds

/**
 * An owner as the state stores it. `isCounted` changes from 0 to 1 at the owner's first `owner-sweep`.
 * Until then, its `recordBytes` and leftovers are not tracked.
 */
export type StoredOwner = Owner & Usage & Bounds & { readonly isCounted: number }

const SETTINGS = ['quotaBytes', 'maxPins', 'maxCopies', 'createdMs'] as const
/**
 * The numeric fields of a record, for each record version.
 * An owner is written in the lowest version that can represent it.
 */
const NUMBERS: Readonly<Record<number, readonly (keyof (Usage & Bounds) | (typeof SETTINGS)[number] | 'isCounted')[]>> =
  {
    1: [...SETTINGS, ...FIRST_COUNTERS],
    2: [...SETTINGS, ...COUNTERS, 'isCounted'],
    3: [...SETTINGS, ...COUNTERS, 'isCounted', ...BOUNDS]
  }

/**
 * Returns an owner's limit for `recordBytes`. This limit is separate from the quota, so that an owner whose content
 * fills the quota can still give names to its pins.
 */
export const recordLimitOf = ({ quotaBytes }: Owner): number => (quotaBytes === 0 ? Infinity : quotaBytes + 2_000_000)

/** Returns the owner with updated counters, after the usage of one CID has changed from `before` to `after`. */
export function withUsage(owner: StoredOwner, before: Usage, after: Usage): StoredOwner {
  const changed = { ...owner }
  for (const counter of COUNTERS) changed[counter] += after[counter] - before[counter]
  // Clamp at zero, because records that were created before the accounting began were never added to the counter.
  changed.recordBytes = owner.isCounted ? Math.max(0, changed.recordBytes) : 0
  changed.borrowedBytes = borrowedAfter(changed, after.bytes - before.bytes)
  return changed
}

/** Returns the new `borrowedBytes` of an owner whose `bytes` have just grown by `addedBytes`, which may be negative. */
export const borrowedAfter = (owner: StoredOwner, addedBytes: number): number =>
  owner.isBounded && owner.quotaBytes > 0
    ? Math.max(0, Math.min(owner.borrowedBytes + addedBytes, owner.bytes - owner.quotaBytes))
    : 0

/**
 * Returns a message that explains which limit a claim would exceed, or undefined if the claim fits. Only the counters
 * that the claim increases are checked, because an owner may already be above a limit that was lowered.
 *
 * @param sparePins - how many pins the owner may have beyond `maxPins`
 * @param spareBytes - how many bytes the owner may use beyond its quota
 * @param recheckedBytes - a part of `before.bytes` that is checked as if the claim added it
 */
export function excessOf(
  before: StoredOwner,
  after: StoredOwner,
  sparePins: number,
  spareBytes = 0,
  recheckedBytes = 0
): string | undefined {
  const has = `${errorCodes['over-quota'].message}: the owner ${before.name}`
  const size = (bytes: number): string => formatBytes(bytes, 'si')
  // Even without a quota, the total must stay a safe integer, so that it can be stored.
  const quotaBytes = before.quotaBytes || Number.MAX_SAFE_INTEGER
  if (after.bytes > Math.max(before.bytes, quotaBytes + spareBytes))
    return `${has} uses ${size(before.bytes)} of its quota of ${size(quotaBytes)}, and this content adds ${size(after.bytes - before.bytes)}`
  if (after.bytes > Math.max(before.bytes - recheckedBytes, quotaBytes + spareBytes))
    return `${has} would use ${size(after.bytes)} of its quota of ${size(quotaBytes)}, which it may exceed only while content is being replaced`
  if (after.recordBytes > Math.max(before.recordBytes, recordLimitOf(before)))
    return `${has} has ${size(before.recordBytes)} of names, metadata and origins, its limit for these is ${size(recordLimitOf(before))}, and this pin adds ${size(after.recordBytes - before.recordBytes)}. Remove pins, or purge the trash`
  if (before.maxPins > 0 && after.pins > Math.max(before.pins, before.maxPins + sparePins))
    return `${has} has ${before.pins} pins, and its limit is ${before.maxPins}`
  const waiting = before.pending + before.failed
  if (after.pending + after.failed > Math.max(waiting, MAX_RECORDS_OF_A_KIND))
    return `${has} has ${waiting} pins that are queued or have failed, and the limit is ${MAX_RECORDS_OF_A_KIND}`
  if (after.unpinned > Math.max(before.unpinned, MAX_RECORDS_OF_A_KIND))
    return `${has} has ${before.unpinned} uploads without a pin, and the limit is ${MAX_RECORDS_OF_A_KIND}`
  if (after.pins > before.pins && after.trashed > MAX_RECORDS_OF_A_KIND && after.trashed >= before.trashed)
    return `${has} has ${before.trashed} pins in its trash, and the limit is ${MAX_RECORDS_OF_A_KIND}. Purge some first`
  return undefined
}

/**
 * Whether a replacement must wait for earlier replacements to finish, because the owner would keep too much superseded
 * content. That content shares its limit with the usage that is borrowed. If there is neither, a replacement never
 * waits, even if the quota was lowered below the size of the old version.
 */
export const mustAwaitReplacements = (before: StoredOwner, after: StoredOwner): boolean =>
  (before.superseded > 0 || after.borrowedBytes > 0) &&
  after.superseded > before.superseded &&
  (after.supersededBytes + after.borrowedBytes > (before.quotaBytes || Infinity) ||
    after.superseded > MAX_RECORDS_OF_A_KIND)

export function encodeOwner(owner: StoredOwner): Uint8Array {
  const version = owner.isBounded ? 3 : owner.superseded > 0 || owner.isCounted ? 2 : 1
  const writer = new ByteWriter(128).u8(version).string(owner.name)
  for (const field of NUMBERS[version]!) writer.varint(owner[field])
  return writer.finish()
}

/** @throws {MalformedError} if the bytes are not exactly one record */
export function decodeOwner(bytes: Uint8Array): StoredOwner {
  const reader = new ByteReader(bytes)
  const numbers = NUMBERS[codec.readVersion(reader, 'an owner', 3)]!
  const settings = { quotaBytes: 0, maxPins: 0, maxCopies: 0, createdMs: 0, isCounted: 0 }
  const owner = { name: ownerName.read(reader), ...settings, ...NO_USAGE, ...NO_BOUNDS }
  for (const field of numbers) owner[field] = reader.varint()
  reader.end()
  return owner
}

/** The name of an owner. It is validated when it is read, because it becomes part of database keys. */
export const ownerName = codec.parsed(codec.string, (text) => codec.orMalformed(() => parseOwnerName(text)))
