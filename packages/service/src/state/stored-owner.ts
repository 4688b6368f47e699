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

const COUNTERS = ['pins', 'bytes', 'pending', 'failed', 'unpinned', 'trashed'] as const
/** All but `bytes` are numbers of CIDs. `pending + failed <= pins` */
export type Usage = Readonly<Record<(typeof COUNTERS)[number], number>>
export const NO_USAGE: Usage = { pins: 0, bytes: 0, pending: 0, failed: 0, unpinned: 0, trashed: 0 }

export type StoredOwner = Owner & Usage

const RECORD_VERSION = 1
const NUMBERS = ['quotaBytes', 'maxPins', 'maxCopies', 'createdMs', ...COUNTERS] as const

/** The owner after the usage of one CID has changed. */
export function withUsage(owner: StoredOwner, before: Usage, after: Usage): StoredOwner {
  const changed = { ...owner }
  for (const counter of COUNTERS) changed[counter] += after[counter] - before[counter]
  return changed
}

/**
 * Why a claim does not fit; undefined if it does. Only what grows is compared with its limit, because a limit may have been lowered.
 *
 * @param sparePins - how many pins the owner may have beyond `maxPins`
 */
export function excessOf(before: StoredOwner, after: StoredOwner, sparePins: number): string | undefined {
  const has = `${errorCodes['over-quota'].message}: the owner ${before.name}`
  const size = (bytes: number): string => formatBytes(bytes, 'si')
  // Without a quota, the sum must still be a number that can be stored.
  const quotaBytes = before.quotaBytes || Number.MAX_SAFE_INTEGER
  if (after.bytes > Math.max(before.bytes, quotaBytes))
    return `${has} uses ${size(before.bytes)} of its quota of ${size(quotaBytes)}, and this content adds ${size(after.bytes - before.bytes)}`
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

export function encodeOwner(owner: StoredOwner): Uint8Array {
  const writer = new ByteWriter(128).u8(RECORD_VERSION).string(owner.name)
  for (const field of NUMBERS) writer.varint(owner[field])
  return writer.finish()
}

/** @throws {MalformedError} if the bytes are not exactly one record */
export function decodeOwner(bytes: Uint8Array): StoredOwner {
  const reader = new ByteReader(bytes)
  const version = reader.u8()
  if (version !== RECORD_VERSION) throw new MalformedError(`the record of an owner has the unknown version ${version}`)
  const owner = { name: readOwnerName(reader), quotaBytes: 0, maxPins: 0, maxCopies: 0, createdMs: 0, ...NO_USAGE }
  for (const field of NUMBERS) owner[field] = reader.varint()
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
