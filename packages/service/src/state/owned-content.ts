/**
 * All that one owner has of one CID, and how the state stores it (decision 0068). Pure functions, which `owner-writes.ts` applies.
 *
 * The pin of the CID repeats each of these claims without its name, metadata and origins. So the tracker and repair need not know owners.
 */

import { ByteReader, ByteWriter, MalformedError } from '@quorate/base'
import type { CidString, Pin, PinMode } from '@quorate/client/api'
import type { Claim, Claimant, OwnedPin, TrashEntry } from '@quorate/ports'
import { merge, ownerClaimant, ownerOf, successorOf } from './claims.ts'
import { cidFromBytes, cidToBytes, decodePin, encodePin, idOfCid } from './pin-codec.ts'
import { readRemoval, writeRemoval } from './removed-pin.ts'
import { OWNED_PREFIX, PENDING_PREFIX } from './state-store.ts'
import { readClaimant } from './stored-claims.ts'
import { readOwnerName, type Usage } from './stored-owner.ts'

/** A pin that is not measured, and so not in the pinset. */
export interface OwnedRequest {
  readonly pin: Pin
  /** Empty while it is pending. */
  readonly error: string
  /** The owner's pin that ends when this one is pinned. */
  readonly replaces?: CidString | undefined
}

/** `bytes`: the measured size, for a restore. */
export type OwnedTrashEntry = TrashEntry & { readonly bytes: number }

/** Content that the owner has stopped claiming, and that members may still have. It is forgotten when they have deleted it (decision 0074). */
export interface Leftover {
  readonly mode: PinMode
  /** 0 if a member could not delete it. It then only says who brought the content. */
  readonly bytes: number
  /** The log index at which the claim ended. */
  readonly index: number
}

export interface OwnedContent {
  readonly owner: string
  readonly cid: CidString
  /** Sorted by claimant, so the owner's own pin is the first. */
  readonly claims: readonly Claim[]
  /** The largest size of any claim since there was none, because peers keep all blocks of a pin that becomes direct. 0 without claims. */
  readonly bytes: number
  readonly request?: OwnedRequest | undefined
  readonly removed?: OwnedTrashEntry | undefined
  readonly left?: Leftover | undefined
  /** The CID that has replaced this one, and the size of the blocks that both have. Those count only once, for as long as the owner keeps both CIDs. */
  readonly newer?: { readonly cid: CidString; readonly sharedBytes: number } | undefined
  /** The CIDs whose `newer` may name this one. They count in full again when this one has no claims left. */
  readonly older?: readonly CidString[] | undefined
}

const RECORD_VERSION = 1
/** The same, with `newer`, `older` and `left` at the beginning. It needs feature level 10, and is written only if one of them is set. */
const LINKED_VERSION = 2
/** What a server stores for each pin of a record besides its texts, and what a list of them needs for each metadata entry or origin. */
const PIN_BYTES = 100
const ENTRY_BYTES = 8
/** A record may be this many times as large as its content without counting, up to `FREE_RECORD_BYTES`. */
const FREE_RECORD_FACTOR = 16
const FREE_RECORD_BYTES = 2048

export const ownedKey = (owner: string, cid: CidString): string => `${OWNED_PREFIX}${owner}/${idOfCid(cidToBytes(cid))}`
export const pendingKey = (owner: string, cid: CidString): string =>
  `${PENDING_PREFIX}${owner}/${idOfCid(cidToBytes(cid))}`

export const noContent = (owner: string, cid: CidString): OwnedContent => ({ owner, cid, claims: [], bytes: 0 })

export const isPending = ({ request }: OwnedContent): boolean => request?.error === ''

/** Whether it is the claim of a pin, a version or a follow. The claims of uploads and of the trash, and superseded claims, are in no list. */
export const isListed = ({ claimant }: Claim): boolean => !/\/(?:upload$|trash$|superseded:)/.test(claimant)

export const ownClaim = ({ claims }: OwnedContent, claimant: Claimant): Pin | undefined =>
  claims.find((claim) => claim.claimant === claimant)?.pin

/** The owner's pin and versions together. */
export function listedPin({ claims }: OwnedContent): Pin | undefined {
  const pins = claims.filter(isListed).map(({ pin }) => pin)
  return pins.length === 0 ? undefined : merge(pins)
}

/** @param shared - the pin of the cluster, which says where the copies are */
export function ownedPinOf(content: OwnedContent, shared: Pin | undefined): OwnedPin | undefined {
  const { request, bytes } = content
  if (request !== undefined)
    return { pin: request.pin, state: isPending(content) ? 'pending' : 'failed', bytes: 0, error: request.error }
  const pin = listedPin(content)
  if (pin === undefined) return undefined
  const allocations = (shared?.allocations ?? []).slice(0, Math.max(0, pin.replicationFactorMax))
  return { pin: { ...pin, allocations }, state: 'pinned', bytes, error: '' }
}

/** Whether the members should delete the leftover at once, because nothing can bring it back. */
export const isAbandoned = (content: OwnedContent): boolean =>
  (content.left?.bytes ?? 0) > 0 && content.removed === undefined && !isPending(content)

/** All servers must compute the same, so a change of this formula needs a feature level. */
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

/** The leftover after a change. The leader may have fetched a part of a pin that was pending, so that leaves one too. */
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

export function ending(content: OwnedContent, hasEnded: (claim: Claim) => boolean): OwnedContent {
  const claims = content.claims.filter((claim) => !hasEnded(claim))
  return claims.length > 0
    ? { ...content, claims }
    : { ...content, claims, bytes: 0, newer: undefined, older: undefined }
}

/** Lets the owner's trash keep a removed pin until `keptUntilMs`, or for longer if it does already. */
export function keeping(content: OwnedContent, entry: OwnedTrashEntry): OwnedContent {
  const claimant = ownerClaimant(content.owner, 'trash')
  const earlierMs = ownClaim(content, claimant) && content.removed?.keptUntilMs
  const keptUntilMs = Math.max(entry.keptUntilMs ?? 0, earlierMs ?? 0) || undefined
  const trashed = { ...content, removed: { ...entry, keptUntilMs } }
  if (keptUntilMs === undefined) return trashed
  // Records have whole seconds.
  const expireAtMs = Math.ceil(keptUntilMs / 1000) * 1000
  const pin = { ...entry.pin, name: '', metadata: {}, origins: [], allocations: [], expireAtMs }
  return adding(trashed, { claimant, pin }, entry.bytes)
}

/** @returns undefined if there is nothing to store */
export function encodeOwned(content: OwnedContent): Uint8Array | undefined {
  const { owner, cid, claims, bytes, request, removed, newer, older = [], left } = content
  if (claims.length === 0 && request === undefined && removed === undefined && left === undefined) return undefined
  const writer = new ByteWriter()
  if (newer === undefined && older.length === 0 && left === undefined) writer.u8(RECORD_VERSION)
  else {
    writeCid(writer.u8(LINKED_VERSION), newer?.cid)
      .varint(newer?.sharedBytes ?? 0)
      .varint(older.length)
    for (const one of older) writeCid(writer, one)
    if (left === undefined) writer.u8(0)
    else
      writer
        .u8(left.mode === 'direct' ? 1 : 2)
        .varint(left.bytes)
        .varint(left.index)
  }
  writer.string(owner).bytes(cidToBytes(cid))
  writer.varint(bytes).varint(claims.length)
  for (const { claimant, pin } of claims) writer.string(claimant).bytes(encodePin(pin))
  writer.u8(Number(request !== undefined))
  if (request !== undefined) writeCid(writer.bytes(encodePin(request.pin)).string(request.error), request.replaces)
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
  const [owner, cid, bytes] = [readOwnerName(reader), cidFromBytes(reader.bytes()), reader.varint()]
  const claims = Array.from({ length: reader.count(2) }, () => ({ claimant: readClaimant(reader), pin: readPin() }))
  if (claims.some(({ claimant, pin }) => ownerOf(claimant) !== owner || pin.cid !== cid))
    throw new MalformedError(`the owner ${owner} has a claim on ${cid} that is not its own`)
  const request = reader.u8() === 0 ? undefined : { pin: readPin(), error: reader.string(), replaces: readCid(reader) }
  const removed =
    reader.remaining === 0 ? undefined : { pin: readPin(), bytes: reader.varint(), ...readRemoval(reader) }
  reader.end()
  if ([request, removed].some((part) => part !== undefined && part.pin.cid !== cid))
    throw new MalformedError(`the record of ${cid} of the owner ${owner} has a pin of another CID`)
  return { owner, cid, claims, bytes, request, removed, ...links }
}

function readLinks(reader: ByteReader): Pick<OwnedContent, 'newer' | 'older' | 'left'> {
  const [cid, sharedBytes] = [readCid(reader), reader.varint()]
  const older = Array.from({ length: reader.count(1) }, () => cidFromBytes(reader.bytes()))
  const mode = ([undefined, 'direct', 'recursive'] as const)[reader.u8()]
  const left = mode && { left: { mode, bytes: reader.varint(), index: reader.varint() } }
  return { older, newer: cid === undefined ? undefined : { cid, sharedBytes }, ...left }
}

export const writeCid = (writer: ByteWriter, cid: CidString | undefined): ByteWriter =>
  cid === undefined ? writer.varint(0) : writer.bytes(cidToBytes(cid))

export function readCid(reader: ByteReader): CidString | undefined {
  const bytes = reader.bytes()
  return bytes.length === 0 ? undefined : cidFromBytes(bytes)
}
