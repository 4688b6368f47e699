/**
 * Defines the commands that manage owners and their claims, and encodes the bytes that follow the kind byte (`ops.ts`).
 * These commands require feature level 9.
 */

import { type ByteReader, type ByteWriter, MalformedError } from '@quorate/base'
import type { CidString, OwnerChanges, OwnerLimits, Pin } from '@quorate/client/api'
import { cidFromBytes, decodePin, encodePin } from '../pins/pin-codec.ts'
import { readCid, writeCid } from './owned-content.ts'
import { readOwnerName } from './stored-owner.ts'

export interface NewClaim {
  readonly pin: Pin
  /**
   * The measured size of the content. If it is omitted, the pin becomes a pending request, unless the owner already
   * claims that content.
   */
  readonly bytes?: number | undefined
  /** True if the claim keeps an upload that is not pinned. Such a claim must have an expiry. */
  readonly isUnpinned?: boolean | undefined
  /** The CID of another pin of the owner, which is removed when this claim is made. */
  readonly replaces?: CidString | undefined
  /**
   * Set together with `replaces`: the size of the blocks that both CIDs share, or 0 if it is unknown. Requires feature
   * level 10. If it is omitted, the replaced pin is removed without waiting for the new pin's copies, and the quota
   * must have room for both pins.
   */
  readonly sharedBytes?: number | undefined
  /**
   * By how much the owner's usage may exceed the quota after this claim, because a sync or publish is about to free
   * that much. Only for an upload or a staged version. Requires feature level 13.
   */
  readonly spareBytes?: number | undefined
}

export type OwnerOperation = { readonly owner: string } & (
  | { readonly kind: 'owner-create'; readonly limits: OwnerLimits; readonly createdMs: number }
  | { readonly kind: 'owner-set'; readonly limits: OwnerChanges }
  /** Removes an owner and its tokens. Fails if the owner still has anything else, such as pins, names or trash. */
  | { readonly kind: 'owner-remove' }
  /**
   * Adds claims in the given order. Each claim is accepted or refused separately. `isUnlimited` ignores the owner's
   * quota and its limit on pins, and is used to restore a backup.
   */
  | { readonly kind: 'owner-claim'; readonly claims: readonly NewClaim[]; readonly isUnlimited: boolean }
  /**
   * Completes a pending pin. It becomes pinned if `claim.bytes` is set, and otherwise fails with `error`. The claim
   * must equal the pending request, except for its allocations.
   */
  | { readonly kind: 'owner-settle'; readonly claim: NewClaim; readonly error: string }
  /**
   * Clears leftovers (`owned-content.ts`) after the members were asked to delete them. The first sweep of an owner also
   * starts the accounting of its record bytes and leftovers. Requires feature level 10.
   */
  | { readonly kind: 'owner-sweep'; readonly swept: readonly SweptLeftover[] }
)

export interface SweptLeftover {
  readonly cid: CidString
  /** The log index of the leftover. If the CID has a newer leftover by now, the command does not change it. */
  readonly index: number
  /** True if a member still stores the content. The leftover is then kept, with its size set to 0. */
  readonly remains: boolean
}

export type OwnerErrorCode =
  | 'OWNER_NOT_FOUND'
  | 'OWNER_EXISTS'
  | 'OWNER_IN_USE'
  | 'TOO_MANY_OWNERS'
  | 'OVER_QUOTA'
  /**
   * A replacement must stay pending. The old content of earlier replacements is still kept, and leaves no room to keep
   * the old content of this one.
   */
  | 'REPLACEMENTS_WAITING'
  /** The claim lacks a required size or expiry, or is of a kind that an owner cannot make. */
  | 'INVALID_CLAIM'

/** The flags of an encoded claim. They never occur together, because an upload without a pin replaces nothing. */
const UNPINNED = 1
const WITH_SHARED_BYTES = 2
const UNPINNED_WITH_SPARE = 3

/**
 * Maximum length of the error of a failed pin. Longer errors are truncated, because the state stores one for each
 * failed pin.
 */
export const MAX_ERROR_LENGTH = 1000

export const claimsIn = (operation: OwnerOperation): readonly NewClaim[] =>
  operation.kind === 'owner-claim' ? operation.claims : operation.kind === 'owner-settle' ? [operation.claim] : []

export const writeOptional = (writer: ByteWriter, value: number | undefined): ByteWriter =>
  value === undefined ? writer.u8(0) : writer.u8(1).varint(value)
export const readOptional = (reader: ByteReader): number | undefined =>
  reader.u8() === 0 ? undefined : reader.varint()

export function writeOwnerOperation(writer: ByteWriter, operation: OwnerOperation): ByteWriter {
  writer.string(operation.owner)
  if (operation.kind === 'owner-create' || operation.kind === 'owner-set') {
    const { quotaBytes, maxPins, maxCopies } = operation.limits
    for (const limit of [quotaBytes, maxPins, maxCopies]) writeOptional(writer, limit)
  }
  if (operation.kind === 'owner-create') writer.varint(operation.createdMs)
  if (operation.kind === 'owner-claim') writer.u8(Number(operation.isUnlimited)).varint(operation.claims.length)
  if (operation.kind === 'owner-settle') writer.string(operation.error)
  if (operation.kind === 'owner-sweep') {
    writer.varint(operation.swept.length)
    for (const { cid, index, remains } of operation.swept) writeCid(writer, cid).varint(index).u8(Number(remains))
  }
  for (const { pin, bytes, isUnpinned, replaces, sharedBytes, spareBytes } of claimsIn(operation)) {
    const unpinned = spareBytes ? UNPINNED_WITH_SPARE : UNPINNED
    const flags = isUnpinned === true ? unpinned : sharedBytes === undefined ? 0 : WITH_SHARED_BYTES
    writeCid(writeOptional(writer.bytes(encodePin(pin)), bytes).u8(flags), replaces)
    if (flags === WITH_SHARED_BYTES) writer.varint(sharedBytes!)
    if (flags === UNPINNED_WITH_SPARE) writer.varint(spareBytes!)
  }
  return writer
}

/** @throws {MalformedError} */
export function readOwnerOperation(kind: OwnerOperation['kind'], reader: ByteReader): OwnerOperation {
  const owner = readOwnerName(reader)
  switch (kind) {
    case 'owner-create': {
      const { quotaBytes = 0, maxPins = 0, maxCopies = 0 } = readLimits(reader)
      return { kind, owner, limits: { quotaBytes, maxPins, maxCopies }, createdMs: reader.varint() }
    }
    case 'owner-set':
      return { kind, owner, limits: readLimits(reader) }
    case 'owner-remove':
      return { kind, owner }
    case 'owner-claim': {
      const isUnlimited = reader.u8() === 1
      return { kind, owner, isUnlimited, claims: Array.from({ length: reader.count(4) }, () => readClaim(reader)) }
    }
    case 'owner-settle': {
      const error = reader.string()
      if (error.length > MAX_ERROR_LENGTH) throw new MalformedError(`an error has ${error.length} characters`)
      return { kind, owner, error, claim: readClaim(reader) }
    }
    case 'owner-sweep': {
      const read = () => ({ cid: cidFromBytes(reader.bytes()), index: reader.varint(), remains: reader.u8() === 1 })
      return { kind, owner, swept: Array.from({ length: reader.count(3) }, read) }
    }
  }
}

function readLimits(reader: ByteReader): OwnerChanges {
  const limits = ['quotaBytes', 'maxPins', 'maxCopies'].map((name) => [name, readOptional(reader)])
  return Object.fromEntries(limits.filter(([, limit]) => limit !== undefined))
}

function readClaim(reader: ByteReader): NewClaim {
  const [{ pin }, bytes, flags] = [decodePin(reader.bytes()), readOptional(reader), reader.u8()]
  const claim = { pin, bytes, isUnpinned: flags === UNPINNED, replaces: readCid(reader) }
  if (flags === UNPINNED_WITH_SPARE) return { ...claim, isUnpinned: true, spareBytes: reader.varint() }
  return flags === WITH_SHARED_BYTES ? { ...claim, sharedBytes: reader.varint() } : claim
}
