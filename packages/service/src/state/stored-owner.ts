/** An owner in the state: its limits and its usage (decision 0068). `owner-writes.ts` changes both, and checks the limits before a claim is made. */

import { ByteReader, ByteWriter, errorMessage, MalformedError } from '@quorate/base'
import { formatBytes } from '@quorate/base/format-bytes'
import { errorCodes, type Owner, parseOwnerName } from '@quorate/client/api'

/** Every server has all owners in memory. */
export const MAX_OWNERS = 20_000
/**
 * For each owner, whatever its limits are: of pins that are pending or have failed, of uploads without a pin, and of entries of the trash. They may have no
 * bytes that count for the quota, and yet every server stores them.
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
 * The counters that are not in bytes are numbers of CIDs. `pending + failed <= pins`. Content that only a superseded claim keeps counts in
 * `supersededBytes` and not in `bytes`, because the quota judges the usage after a replacement. `recordBytes` counts names, metadata and origins. The
 * last three count the content that no claim keeps any more (`Leftover`), and `abandoned` the part of it that the trash cannot bring back.
 */
export type Usage = Readonly<Record<(typeof COUNTERS)[number], number>>
export const NO_USAGE: Usage = {
  pins: 0,
  bytes: 0,
  pending: 0,
  failed: 0,
  unpinned: 0,
  trashed: 0,
  superseded: 0,
  supersededBytes: 0,
  recordBytes: 0,
  leftovers: 0,
  leftoverBytes: 0,
  abandoned: 0
}

/** `isCounted` is 1 after the owner's first `owner-sweep`, which needs feature level 10. Until then its records and leftovers are not counted. */
export type StoredOwner = Owner & Usage & { readonly isCounted: number }

const SETTINGS = ['quotaBytes', 'maxPins', 'maxCopies', 'createdMs'] as const
/** The numbers in a record, by its version. Version 2 needs feature level 10, and is written only if version 1 cannot describe the owner. */
const NUMBERS: Readonly<Record<number, readonly (keyof Usage | (typeof SETTINGS)[number] | 'isCounted')[]>> = {
  1: [...SETTINGS, ...FIRST_COUNTERS],
  2: [...SETTINGS, ...COUNTERS, 'isCounted']
}

/** The limit of `recordBytes`. It is separate from the quota, so that an owner whose content fills its quota can still name its pins. */
export const recordLimitOf = ({ quotaBytes }: Owner): number => (quotaBytes === 0 ? Infinity : quotaBytes + 2_000_000)

/** The owner after the usage of one CID has changed. */
export function withUsage(owner: StoredOwner, before: Usage, after: Usage): StoredOwner {
  const changed = { ...owner }
  for (const counter of COUNTERS) changed[counter] += after[counter] - before[counter]
  // Records from before the counting began were never added.
  changed.recordBytes = owner.isCounted ? Math.max(0, changed.recordBytes) : 0
  return changed
}

/**
 * Why a claim does not fit; undefined if it does. Only what grows is compared with its limit, because a limit may have been lowered.
 *
 * @param sparePins - how many pins the owner may have beyond `maxPins`
 * @param spareBytes - how many bytes it may have beyond its quota
 */
export function excessOf(
  before: StoredOwner,
  after: StoredOwner,
  sparePins: number,
  spareBytes = 0
): string | undefined {
  const has = `${errorCodes['over-quota'].message}: the owner ${before.name}`
  const size = (bytes: number): string => formatBytes(bytes, 'si')
  // Without a quota, the sum must still be a number that can be stored.
  const quotaBytes = before.quotaBytes || Number.MAX_SAFE_INTEGER
  if (after.bytes > Math.max(before.bytes, quotaBytes + spareBytes))
    return `${has} uses ${size(before.bytes)} of its quota of ${size(quotaBytes)}, and this content adds ${size(after.bytes - before.bytes)}`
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

/** Whether a replacement must wait until earlier ones have ended. The first one always fits, also if the quota was lowered below the size of the old version. */
export const mustAwaitReplacements = (before: StoredOwner, after: StoredOwner): boolean =>
  before.superseded > 0 &&
  after.superseded > before.superseded &&
  (after.supersededBytes > (before.quotaBytes || Infinity) || after.superseded > MAX_RECORDS_OF_A_KIND)

export function encodeOwner(owner: StoredOwner): Uint8Array {
  const version = owner.superseded > 0 || owner.isCounted ? 2 : 1
  const writer = new ByteWriter(128).u8(version).string(owner.name)
  for (const field of NUMBERS[version]!) writer.varint(owner[field])
  return writer.finish()
}

/** @throws {MalformedError} if the bytes are not exactly one record */
export function decodeOwner(bytes: Uint8Array): StoredOwner {
  const reader = new ByteReader(bytes)
  const version = reader.u8()
  const numbers = NUMBERS[version]
  if (numbers === undefined) throw new MalformedError(`the record of an owner has the unknown version ${version}`)
  const settings = { quotaBytes: 0, maxPins: 0, maxCopies: 0, createdMs: 0, isCounted: 0 }
  const owner = { name: readOwnerName(reader), ...settings, ...NO_USAGE }
  for (const field of numbers) owner[field] = reader.varint()
  reader.end()
  return owner
}

/** Names are parts of keys in the state. @throws {MalformedError} */
export function readOwnerName(reader: ByteReader): string {
  const text = reader.string()
  try {
    return parseOwnerName(text)
  } catch (cause) {
    throw new MalformedError(errorMessage(cause), { cause })
  }
}
