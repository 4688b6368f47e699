/**
 * Defines the record that the state stores for one owner and one CID: the owner's claims, its pending request and its
 * trash entry (decision 0068). These are pure functions, which `owner-writes.ts` applies.
 *
 * Each claim in this record is also copied into the cluster's shared pin of the CID, without its name, metadata and
 * origins. The pin tracker and repair read only the shared pin, so they need to know nothing about owners.
 */

import { ByteReader, ByteWriter, MalformedError } from '@quorate/base'
import { type CidString, isPrivate, type Pin, type PinMode } from '@quorate/client/api'
import type { Claim, Claimant, OwnedPin, TrashEntry } from '@quorate/ports'
import * as codec from '../codec.ts'
import { merge, ownerClaimant, ownerOf, successorOf } from '../pins/claims.ts'
import { binaryCid, cidFromBytes, cidToBytes, decodePin, encodePin, idOfCid, optionalCid } from '../pins/pin-codec.ts'
import { readRemoval, writeRemoval } from '../pins/removed-pin.ts'
import { readClaimant } from '../pins/stored-claims.ts'
import { OWNED_PREFIX, PENDING_PREFIX } from '../store/state-store.ts'
import { ownerName, type Usage } from './stored-owner.ts'

/**
 * An owner's request for a pin whose size has not been measured yet. The pin enters the pinset only after it is
 * measured.
 */
export interface OwnedRequest {
  readonly pin: Pin
  /** Why the request failed. Empty while the request is pending. */
  readonly error: string
  /** The CID of another pin of the owner, which is removed when this request succeeds. */
  readonly replaces?: CidString | undefined
}

/** An entry of an owner's trash. `bytes` is the measured size of the content, which is needed to restore the pin. */
export type OwnedTrashEntry = TrashEntry & { readonly bytes: number }

/**
 * Content that an owner has stopped claiming, but that members may still store. The leftover is removed from the record
 * once the members have deleted the content (decision 0074).
 */
export interface Leftover {
  readonly mode: PinMode
  /**
   * The size of the content. It is set to 0 if a member could not delete the content, and the leftover then only
   * records which owner brought the content into the cluster.
   */
  readonly bytes: number
  /** The log index at which the claim was removed. */
  readonly index: number
  /**
   * True for an old version of the owner's tree. It is not deleted at once, because a download or a backup may still
   * be reading it.
   */
  readonly isOfTree?: true
}

/** Everything that the state stores for one owner and one CID. */
export interface OwnedContent {
  readonly owner: string
  readonly cid: CidString
  /** The owner's claims, sorted by claimant. The claim of the owner's own pin therefore comes first. */
  readonly claims: readonly Claim[]
  /**
   * The size of the content, or 0 if there are no claims. It never shrinks while any claim remains, because peers keep
   * all blocks of a recursive pin that is changed to a direct pin.
   */
  readonly bytes: number
  readonly request?: OwnedRequest | undefined
  readonly removed?: OwnedTrashEntry | undefined
  readonly left?: Leftover | undefined
  /**
   * The CID that has replaced this one, and the size of the blocks that the two share. While the owner keeps both CIDs,
   * the shared blocks count only once towards its usage.
   */
  readonly newer?: { readonly cid: CidString; readonly sharedBytes: number } | undefined
  /**
   * The CIDs whose `newer` may refer to this CID. When this CID loses its last claim, their full size counts towards
   * the owner's usage again.
   */
  readonly older?: readonly CidString[] | undefined
}

const RECORD_VERSION = 1
/**
 * The record version that begins with the additional fields `newer`, `older` and `left`. It is written only
 * if one of these fields is set.
 */
const LINKED_VERSION = 2
/** The byte that stands in place of the mode if a leftover is an old version of a tree. */
const OF_TREE = 3
/**
 * Estimated overhead in a record, not counting the texts: `PIN_BYTES` for each pin, and `ENTRY_BYTES` for each metadata
 * key, metadata value and origin.
 */
const PIN_BYTES = 100
const ENTRY_BYTES = 8
/**
 * Part of each record does not count towards the owner's `recordBytes`: 16 times the size of the content, up to
 * `FREE_RECORD_BYTES`. For example, content of 100 bytes has 1,600 free record bytes.
 */
const FREE_RECORD_FACTOR = 16
const FREE_RECORD_BYTES = 2048

export const ownedKey = (owner: string, cid: CidString): string => `${OWNED_PREFIX}${owner}/${idOfCid(cidToBytes(cid))}`
export const pendingKey = (owner: string, cid: CidString): string =>
  `${PENDING_PREFIX}${owner}/${idOfCid(cidToBytes(cid))}`

export const noContent = (owner: string, cid: CidString): OwnedContent => ({ owner, cid, claims: [], bytes: 0 })

export const isPending = ({ request }: OwnedContent): boolean => request?.error === ''

/**
 * Whether an owner's claim appears in its list of pins. The claims of pins, versions and follows do. The claims of
 * uploads and of the trash, and superseded claims, do not.
 */
export const isListed = ({ claimant }: Claim): boolean => !/\/(?:upload$|trash$|superseded:)/.test(claimant)

export const ownClaim = ({ claims }: OwnedContent, claimant: Claimant): Pin | undefined =>
  claims.find((claim) => claim.claimant === claimant)?.pin

/**
 * Merges the owner's listed claims (its own pin, versions and follows) into one pin. Returns undefined if there are
 * none.
 */
export function listedPin({ claims }: OwnedContent): Pin | undefined {
  const pins = claims.filter(isListed).map(({ pin }) => pin)
  return pins.length === 0 ? undefined : merge(pins)
}

/**
 * Returns the pin as its owner sees it, or undefined if the owner has neither a listed claim nor a request.
 *
 * @param shared - the cluster's shared pin, which supplies the allocations
 */
export function ownedPinOf(content: OwnedContent, shared: Pin | undefined): OwnedPin | undefined {
  const { request, bytes } = content
  if (request !== undefined)
    return { pin: request.pin, state: isPending(content) ? 'pending' : 'failed', bytes: 0, error: request.error }
  const pin = listedPin(content)
  if (pin === undefined) return undefined
  const allocations = (shared?.allocations ?? []).slice(0, Math.max(0, pin.replicationFactorMax))
  return { pin: { ...pin, allocations }, state: 'pinned', bytes, error: '' }
}

/**
 * Whether the members should delete the leftover content at once, because no trash entry or pending request can bring
 * it back.
 */
export const isAbandoned = (content: OwnedContent): boolean =>
  (content.left?.bytes ?? 0) > 0 && !content.left!.isOfTree && content.removed === undefined && !isPending(content)

/**
 * Returns how many bytes of this record count towards the owner's `recordBytes`. All servers must compute the same
 * result, so changing this formula requires a new feature level.
 */
function recordBytesOf({ cid, claims, request, removed, left, bytes }: OwnedContent): number {
  let sum = (left === undefined ? 0 : PIN_BYTES) + Buffer.byteLength(request?.error ?? '')
  for (const part of [...claims, request, removed]) {
    if (part === undefined) continue
    const { name, metadata, origins } = part.pin
    sum += PIN_BYTES + Buffer.byteLength(name)
    for (const text of [...Object.entries(metadata).flat(), ...origins]) sum += ENTRY_BYTES + Buffer.byteLength(text)
  }
  return sum === 0 ? 0 : Math.max(0, sum + cid.length - Math.min(FREE_RECORD_BYTES, FREE_RECORD_FACTOR * bytes))
}

/**
 * Computes the leftover after a change of the record. A pending request that ends without a claim also produces a
 * leftover, because the leader may already have fetched part of the content.
 */
export function leftoverAfter(before: OwnedContent, after: OwnedContent, index: number): Leftover | undefined {
  const covers = ({ claims }: OwnedContent, mode: PinMode): boolean =>
    claims.some(({ pin }) => pin.mode === 'recursive' || mode === 'direct')
  let { left } = after
  const add = (mode: PinMode, bytes: number): void => {
    if (bytes === 0 || covers(after, mode)) return
    left = { mode: left?.mode === 'recursive' ? left.mode : mode, bytes: Math.max(bytes, left?.bytes ?? 0), index }
  }
  add(covers(before, 'recursive') ? 'recursive' : 'direct', before.bytes)
  if (isPending(before) && !isPending(after)) add(before.request!.pin.mode, 1)
  return left === undefined || covers(after, left.mode) ? undefined : left
}

/** Returns what this record adds to each of its owner's usage counters. */
export function usageOf(content: OwnedContent): Usage {
  const { owner, claims, request, removed, newer, left } = content
  const bytes = content.bytes - Math.min(content.bytes, newer?.sharedBytes ?? 0)
  const isLeaving = claims.every(successorOf)
  return {
    pins: Number(request !== undefined || claims.some(isListed)),
    bytes: isLeaving ? 0 : bytes,
    superseded: Number(claims.some(successorOf)),
    supersededBytes: isLeaving ? bytes : 0,
    pending: Number(isPending(content)),
    failed: Number(request !== undefined && !isPending(content)),
    unpinned: Number(ownClaim(content, ownerClaimant(owner, 'upload')) !== undefined),
    trashed: Number(removed !== undefined),
    recordBytes: recordBytesOf(content),
    leftovers: Number(left !== undefined),
    leftoverBytes: left?.bytes ?? 0,
    abandoned: Number(isAbandoned(content))
  }
}

/** Adds or replaces the claim of one claimant. */
export function adding(content: OwnedContent, claim: Claim, bytes: number): OwnedContent {
  const claims = [...content.claims.filter(({ claimant }) => claimant !== claim.claimant), claim]
  claims.sort((a, b) => (a.claimant < b.claimant ? -1 : 1))
  return { ...content, claims, bytes: Math.max(content.bytes, bytes) }
}

/** Removes the claims for which `hasEnded` is true. */
export function ending(content: OwnedContent, hasEnded: (claim: Claim) => boolean): OwnedContent {
  const claims = content.claims.filter((claim) => !hasEnded(claim))
  return claims.length > 0
    ? { ...content, claims }
    : { ...content, claims, bytes: 0, newer: undefined, older: undefined }
}

/**
 * Puts a removed pin into the owner's trash. If the entry has a retention period, a trash claim keeps the content until
 * `keptUntilMs`. A longer retention period of an earlier entry stays in force.
 *
 * @param hasPrivacy - whether `privacy-begin` has been applied, so that the claim can say that it publishes nothing
 */
export function keeping(content: OwnedContent, entry: OwnedTrashEntry, hasPrivacy: boolean): OwnedContent {
  const claimant = ownerClaimant(content.owner, 'trash')
  const earlierMs = ownClaim(content, claimant) && content.removed?.keptUntilMs
  const keptUntilMs = Math.max(entry.keptUntilMs ?? 0, earlierMs ?? 0) || undefined
  const trashed = { ...content, removed: { ...entry, keptUntilMs } }
  if (keptUntilMs === undefined) return trashed
  // Round up, because pin records store times in whole seconds.
  const expireAtMs = Math.ceil(keptUntilMs / 1000) * 1000
  const withheld = hasPrivacy && (isPrivate(entry.pin) ? { private: true } : ({ isRemoved: true } as const))
  const pin = { ...entry.pin, name: '', metadata: {}, origins: [], allocations: [], expireAtMs, ...withheld }
  return adding(trashed, { claimant, pin }, entry.bytes)
}

const cidList = codec.list(binaryCid, 1)

/** @returns the encoded record, or undefined if the record is empty and need not be stored */
export function encodeOwned(content: OwnedContent): Uint8Array | undefined {
  const { owner, cid, claims, bytes, request, removed, newer, older = [], left } = content
  if (claims.length === 0 && request === undefined && removed === undefined && left === undefined) return undefined
  const writer = new ByteWriter()
  if (newer === undefined && older.length === 0 && left === undefined) writer.u8(RECORD_VERSION)
  else {
    optionalCid.write(writer.u8(LINKED_VERSION), newer?.cid)
    cidList.write(writer.varint(newer?.sharedBytes ?? 0), older)
    if (left === undefined) writer.u8(0)
    else
      writer
        .u8(left.isOfTree ? OF_TREE : left.mode === 'direct' ? 1 : 2)
        .varint(left.bytes)
        .varint(left.index)
  }
  writer.string(owner).bytes(cidToBytes(cid))
  writer.varint(bytes).varint(claims.length)
  for (const { claimant, pin } of claims) writer.string(claimant).bytes(encodePin(pin))
  writer.u8(Number(request !== undefined))
  if (request !== undefined)
    optionalCid.write(writer.bytes(encodePin(request.pin)).string(request.error), request.replaces)
  if (removed !== undefined) writeRemoval(writer.bytes(encodePin(removed.pin)).varint(removed.bytes), removed)
  return writer.finish()
}

/** @throws {MalformedError} if the bytes are not exactly one record */
export function decodeOwned(record: Uint8Array): OwnedContent {
  const reader = new ByteReader(record)
  const version = reader.u8()
  if (version !== RECORD_VERSION && version !== LINKED_VERSION)
    throw new MalformedError(`the claims of an owner have the unknown version ${version}`)
  const links = version === LINKED_VERSION && readLinks(reader)
  const readPin = (): Pin => decodePin(reader.bytes()).pin
  const [owner, cid, bytes] = [ownerName.read(reader), cidFromBytes(reader.bytes()), reader.varint()]
  const claims = Array.from({ length: reader.count(2) }, () => ({ claimant: readClaimant(reader), pin: readPin() }))
  if (claims.some(({ claimant, pin }) => ownerOf(claimant) !== owner || pin.cid !== cid))
    throw new MalformedError(`the owner ${owner} has a claim on ${cid} that is not its own`)
  const request =
    reader.u8() === 0 ? undefined : { pin: readPin(), error: reader.string(), replaces: optionalCid.read(reader) }
  const removed =
    reader.remaining === 0 ? undefined : { pin: readPin(), bytes: reader.varint(), ...readRemoval(reader) }
  reader.end()
  if ([request, removed].some((part) => part !== undefined && part.pin.cid !== cid))
    throw new MalformedError(`the record of ${cid} of the owner ${owner} has a pin of another CID`)
  return { owner, cid, claims, bytes, request, removed, ...links }
}

function readLinks(reader: ByteReader): Pick<OwnedContent, 'newer' | 'older' | 'left'> {
  const [cid, sharedBytes] = [optionalCid.read(reader), reader.varint()]
  const older = cidList.read(reader)
  const kind = reader.u8()
  const mode = ([undefined, 'direct', 'recursive', 'recursive'] as const)[kind]
  const left = mode && {
    left: { mode, bytes: reader.varint(), index: reader.varint(), ...(kind === OF_TREE && { isOfTree: true as const }) }
  }
  return { older, newer: cid === undefined ? undefined : { cid, sharedBytes }, ...left }
}
