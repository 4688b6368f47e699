/** The commands that only owners have, and their bytes after the kind (`ops.ts`). Only for groups of feature level 9. */

import { type ByteReader, type ByteWriter, MalformedError } from '@quorate/base'
import type { CidString, OwnerChanges, OwnerLimits, Pin } from '@quorate/client/api'
import { readCid, writeCid } from './owned-content.ts'
import { cidFromBytes, decodePin, encodePin } from './pin-codec.ts'
import { readOwnerName } from './stored-owner.ts'

export interface NewClaim {
  readonly pin: Pin
  /** The measured size. Without it the pin is pending, unless the owner has that content already. */
  readonly bytes?: number | undefined
  /** The claim of an upload without a pin. It needs an expiry. */
  readonly isUnpinned?: boolean | undefined
  /** Another pin of the owner, which ends when this one is pinned. */
  readonly replaces?: CidString | undefined
  /**
   * With `replaces`: the size of the blocks that both CIDs have, or 0 if it is not known. Only for groups of feature level 10. Without it, the replaced pin
   * is not kept until this one has its copies, and the quota must have room for both.
   */
  readonly sharedBytes?: number | undefined
}

export type OwnerOperation = { readonly owner: string } & (
  | { readonly kind: 'owner-create'; readonly limits: OwnerLimits; readonly createdMs: number }
  | { readonly kind: 'owner-set'; readonly limits: OwnerChanges }
  /** Fails unless the owner has nothing but tokens. */
  | { readonly kind: 'owner-remove' }
  /** Each claim is made or refused by itself, in this order. `isUnlimited`: for the restore of a backup. */
  | { readonly kind: 'owner-claim'; readonly claims: readonly NewClaim[]; readonly isUnlimited: boolean }
  /** Makes a pending pin pinned, or failed if there are no bytes. Its allocations may differ from those of the pending one. */
  | { readonly kind: 'owner-settle'; readonly claim: NewClaim; readonly error: string }
  /** Forgets leftovers, and begins to count the owner's records and leftovers. Only for groups of feature level 10. */
  | { readonly kind: 'owner-sweep'; readonly swept: readonly SweptLeftover[] }
)

export interface SweptLeftover {
  readonly cid: CidString
  /** The log index of the leftover. If the CID has a newer leftover by now, the command does not change it. */
  readonly index: number
  /** A member still has the content, so the leftover stays without its bytes. */
  readonly remains: boolean
}

export type OwnerErrorCode =
  | 'OWNER_NOT_FOUND'
  | 'OWNER_EXISTS'
  | 'OWNER_IN_USE'
  | 'TOO_MANY_OWNERS'
  | 'OVER_QUOTA'
  /** A pending replacement stays pending, because the old versions of earlier ones take the room for its own. */
  | 'REPLACEMENTS_WAITING'
  /** It lacks a size or an expiry, or is not one that an owner can make. */
  | 'INVALID_CLAIM'

/** The flags of a claim. An upload without a pin replaces nothing, so they never occur together. */
const UNPINNED = 1
const WITH_SHARED_BYTES = 2

/** Longer errors are cut off, because each failed pin stores one. */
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
  for (const { pin, bytes, isUnpinned, replaces, sharedBytes } of claimsIn(operation)) {
    const flags = isUnpinned === true ? UNPINNED : sharedBytes === undefined ? 0 : WITH_SHARED_BYTES
    writeCid(writeOptional(writer.bytes(encodePin(pin)), bytes).u8(flags), replaces)
    if (flags === WITH_SHARED_BYTES) writer.varint(sharedBytes!)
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
  return flags === WITH_SHARED_BYTES ? { ...claim, sharedBytes: reader.varint() } : claim
}
