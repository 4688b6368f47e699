/**
 * Defines how the state stores a pin with its claims. There are two forms:
 *
 * - The short form is just the pin's record (`pin-codec.ts`). It is used for a pin that only the operators claim.
 * - The long form is the byte 2, the record of the derived pin, the number of claims, and then the claimant and the
 *   record of each claim. A claim's record is left empty if it equals the record of the derived pin.
 *
 * The first byte of the long form is 3 if a claim is superseded. It is 4 if the pin is hidden
 * from the API because it has only superseded claims.
 *
 * The claim of an owner is stored with only its replication factors, depth, times and privacy, because thousands of
 * owners may claim the same CID.
 *
 * The long form is sent to other peers only inside snapshots.
 *
 * Before claims existed, every pin was stored in the short form. When such a pin is read, its claims are derived from
 * the series that list it and from the marks in its metadata (`marks.ts`), so no migration is needed. For this reason,
 * a pin of the operators that happens to have a mark must be stored in the long form. `pins/shards/` derives the claims
 * of sharded roots.
 */

import { ByteReader, ByteWriter, MalformedError, orUndefined } from '@quorate/base'
import type { Pin } from '@quorate/client/api'
import type { Claim, Claimant } from '@quorate/ports'
import { ownerIn } from '@quorate/rules'
import { cidsOf, claimantOf, type Series, seriesWith } from '../names/series.ts'
import {
  bare,
  type ClaimedPin,
  derivePin,
  idIn,
  isClaimant,
  isOfOwner,
  isOfTree,
  isSuperseded,
  mirrorClaimant,
  OPERATORS,
  sharing,
  successorOf,
  treeClaimant,
  UPLOAD,
  unlessHidden,
  withOnly,
  withoutPrivacy
} from './claims.ts'
import { isManaged, MIRRORED_FROM, PART_OF } from './marks.ts'
import { cidToBytes, decodePin, encodePin, privacyBits, privacyOfBits } from './pin-codec.ts'

const WITH_CLAIMS = 2
const WITH_SUPERSEDED = 3
const HIDDEN = 4
const SAME = new Uint8Array(0)

/** Whether a stored pin is in the long form, which lists its claims. */
export const hasClaims = (stored: Uint8Array): boolean => stored[0] === WITH_CLAIMS || hasSuperseded(stored)
export const hasSuperseded = (stored: Uint8Array | undefined): boolean =>
  stored?.[0] === WITH_SUPERSEDED || isHidden(stored)
export const isHidden = (stored: Uint8Array | undefined): boolean => stored?.[0] === HIDDEN

/** Returns the record of the derived pin from a stored value in either form. */
export const recordIn = (stored: Uint8Array): Uint8Array =>
  hasClaims(stored) ? new ByteReader(stored.subarray(1)).bytes() : stored

/**
 * Whether the pin has a mark in its metadata. In the short form, such a pin would be read as the claim of a claimant
 * other than the operators.
 */
export const isMarked = (pin: Pin): boolean => isManaged(pin) || markedClaimant(pin) !== OPERATORS

function markedClaimant({ metadata, expireAtMs }: Pin): Claimant {
  if (metadata[MIRRORED_FROM]) return mirrorClaimant(metadata[MIRRORED_FROM])
  return metadata[PART_OF] !== undefined && expireAtMs !== undefined ? UPLOAD : OPERATORS
}

export function encodeClaims({ pin, claims }: ClaimedPin): Uint8Array {
  const record = encodePin(pin)
  if (claims.length === 1 && claims[0]!.claimant === OPERATORS && !isMarked(pin)) return record
  const writer = new ByteWriter().u8(
    claims.every(isSuperseded) ? HIDDEN : claims.some(successorOf) ? WITH_SUPERSEDED : WITH_CLAIMS
  )
  writer.bytes(record)
  writer.varint(claims.length)
  for (const claim of claims) {
    writer.string(claim.claimant)
    if (claims.length === 1) writer.bytes(SAME)
    else writer.bytes(isOfOwner(claim) ? encodeBare(claim.pin) : encodePin({ ...claim.pin, allocations: [] }))
  }
  return writer.finish()
}

function encodeBare(pin: Pin): Uint8Array {
  const writer = new ByteWriter(32)
  for (const number of [pin.replicationFactorMin, pin.replicationFactorMax, pin.maxDepth]) writer.varint(number + 1)
  for (const ms of [pin.expireAtMs ?? 0, pin.timestampMs]) writer.varint(Math.floor(ms / 1000))
  const bits = privacyBits(pin)
  return (bits === 0 ? writer : writer.u8(bits)).finish()
}

function decodeBare(record: Uint8Array, shared: Pin): Pin {
  const reader = new ByteReader(record)
  const [replicationFactorMin, replicationFactorMax] = [reader.varint() - 1, reader.varint() - 1]
  const maxDepth = reader.varint() - 1
  const times = { expireAtMs: reader.varint() * 1000 || undefined, timestampMs: reader.varint() * 1000 }
  const privacy = privacyOfBits(reader.remaining > 0 ? reader.u8() : 0)
  reader.end()
  const mode = maxDepth === 0 ? 'direct' : 'recursive'
  return bare({
    ...withoutPrivacy(shared),
    replicationFactorMin,
    replicationFactorMax,
    maxDepth,
    mode,
    ...times,
    ...privacy
  })
}

/**
 * Returns the record of the pin as it would be without the claims of owners, or undefined if no other claim remains.
 * Superseded claims and the operators' tree are included by default, because exports save them as pins.
 */
export function recordWithoutOwners(
  stored: Uint8Array,
  withSuperseded = true,
  withTree = withSuperseded
): Uint8Array | undefined {
  if (!hasClaims(stored)) return stored
  const claimed = decodeClaims(stored, new Map())
  const stays = (claim: Claim): boolean =>
    isOfTree(claim)
      ? withTree && claim.claimant === treeClaimant('')
      : !isOfOwner(claim) && (withSuperseded || !isSuperseded(claim))
  if (claimed.claims.every(stays)) return recordIn(stored)
  const rest = withOnly(claimed, stays)
  return rest && encodePin(rest.pin)
}

/**
 * Returns the record of the pin as the API lists it, which ignores superseded claims. Returns undefined if the pin has
 * only superseded claims.
 */
export function listedRecordIn(stored: Uint8Array): Uint8Array | undefined {
  if (!hasSuperseded(stored)) return recordIn(stored)
  const pin = unlessHidden(decodeClaims(stored, new Map()))
  return pin && encodePin(pin)
}

/** @throws {MalformedError} */
export function decodeClaims(stored: Uint8Array, series: ReadonlyMap<string, Series>): ClaimedPin {
  if (!hasClaims(stored)) return claimsOfRecord(decodePin(stored).pin, series)
  const reader = new ByteReader(stored.subarray(1))
  const { pin } = decodePin(reader.bytes())
  const claims = Array.from({ length: reader.count(2) }, (): Claim => {
    const [claimant, record] = [readClaimant(reader), reader.bytes()]
    if (record.length === 0) return { claimant, pin }
    return { claimant, pin: sharing(isOfOwner({ claimant }) ? decodeBare(record, pin) : decodePin(record).pin, pin) }
  })
  reader.end()
  if (claims.length === 0) throw new MalformedError(`the pin of ${pin.cid} has no claim`)
  return { pin, claims }
}

/** @throws {MalformedError} */
export function readClaimant(reader: ByteReader): Claimant {
  const text = reader.string()
  if (!isClaimant(text)) throw new MalformedError(`${JSON.stringify(text.slice(0, 80))} is not the holder of a claim`)
  const named = idIn(text, 'root') ?? successorOf({ claimant: text })
  if (named !== undefined && orUndefined(() => cidToBytes(named)) === undefined)
    throw new MalformedError(`${JSON.stringify(named.slice(0, 80))} in the holder of a claim is not a CID`)
  return text
}

/**
 * Derives the claims of a pin that is stored in the short form. The `MANAGED_BY` mark is trusted only if a series lists
 * the pin, because pins restored from a backup carry the mark too.
 */
function claimsOfRecord(pin: Pin, all: ReadonlyMap<string, Series>): ClaimedPin {
  // Ignore the series of owners. Owners were introduced after claims, so their claims are always stored explicitly.
  const listing = seriesWith(all, pin.cid).filter(({ id }) => ownerIn(id) === undefined)
  const own: Claim = { claimant: markedClaimant(pin), pin }
  if (listing.length === 0) return { pin, claims: [own] }
  const claims = listing.map((series, at): Claim => {
    const claimant = claimantOf(series)
    // Only the first claim gets the name and metadata, because a thousand follows may share the pin.
    if (isManaged(pin) && at === 0) return { claimant, pin }
    const isVersion = series.follow === undefined && cidsOf(series).includes(pin.cid)
    const expireAtMs = isManaged(pin) ? pin.expireAtMs : undefined
    const unnamed = { ...pin, name: '', metadata: {}, origins: [], expireAtMs }
    return { claimant, pin: isVersion ? { ...unnamed, mode: 'recursive', maxDepth: -1 } : unnamed }
  })
  return { pin, claims: derivePin(isManaged(pin) ? claims : [own, ...claims], pin).claims }
}
