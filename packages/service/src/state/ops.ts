/**
 * Defines the commands in the log and their results. `consensus/` proposes them, `read-op.ts` decodes them, and `pinset-state.ts` applies them.
 *
 * A command has a version byte, a kind byte and the data of its kind. A command in a session has a version byte, the kind "in a session",
 * the stamp, and then the kind byte and the data of the actual command. The kinds "with a scope" and "with a removal" precede a command in the same way, in this order. A command that this release cannot read gets a result like any
 * other (`MALFORMED`, `UNSUPPORTED`) and changes nothing. An exception would stop every peer at the same entry forever. Peers of different
 * releases would apply a new kind differently, so a new kind may be proposed only once every member knows it.
 */

import { ByteWriter } from '@quorate/base'
import type { CidString, PeerIdString, Pin } from '@quorate/client/api'
import type { Claimant, Removal, StoredToken } from '@quorate/ports'
import type { SessionStamp } from '@quorate/raft'
import { encodeTokenRecord } from './access-token.ts'
import { type EraseOperation, writeEraseOperation } from './erase-ops.ts'
import { type OwnerErrorCode, type OwnerOperation, writeOwnerOperation } from './owner-ops.ts'
import { encodePeerRecord, type PeerRecord } from './peer-record.ts'
import { cidToBytes, encodePin } from './pin-codec.ts'
import { writeRemoval } from './removed-pin.ts'
import { type SeriesWrite, writeSeriesWrite } from './series.ts'
import { type DenialErrorCode, type DenialOperation, writeDenialOperation } from './stored-denial.ts'
import { encodeName, type NameErrorCode, type NameOperation, withoutKey } from './stored-name.ts'

/** A pin as `pin-codec.ts` encodes it. */
export type PinRecord = Uint8Array
export type CidBytes = Uint8Array

/** Whose claims a command changes. */
export interface ClaimScope {
  readonly claimant: Claimant
  /** The new claims take the place of those of this claimant. */
  readonly replaces?: Claimant | undefined
  /** A root gives up a shard only if the root is not pinned, or has this last shard. */
  readonly reference?: CidString | undefined
  /** The measured size of what a series of an owner claims. Only for groups of feature level 9, as are the claimants of owners. */
  readonly bytes?: number | undefined
  /** With `bytes`, for the successor of a follow: the size of the blocks that its current content has too. Only for groups of feature level 10. */
  readonly sharedBytes?: number | undefined
}

interface WithScope {
  /** Only for groups of feature level 8. */
  readonly scope?: ClaimScope | undefined
}

export interface WithRemoval extends WithScope {
  /** The pins that the command removes go to the trash. Only for groups of feature level 6. */
  readonly removal?: Removal | undefined
}

/** Names an entry of the trash. A later removal of the same CID is another entry. */
export interface PurgedEntry {
  readonly cidBytes: CidBytes
  readonly removedAtMs: number
}

export type Operation =
  /** Adds or replaces a claim. */
  | ({ readonly kind: 'pin'; readonly pin: Pin } & WithScope)
  | ({ readonly kind: 'unpin'; readonly cid: CidString } & WithRemoval)
  /** Removes a claim, unless it has changed. Only for groups of feature level 3. */
  | ({ readonly kind: 'unpin-unchanged'; readonly pin: Pin } & WithRemoval)
  /**
   * Supersedes the claims of the scope on `old`, which then wait for `successor`. `pin` is the new claim on the successor, unless that was made before.
   * Both changes are made, or neither. Only for groups of feature level 10.
   */
  | ({
      readonly kind: 'replace'
      readonly old: CidString
      readonly successor: CidString
      readonly pin?: Pin | undefined
    } & WithRemoval)
  /** Deletes entries of the trash, if they exist. Only for groups of feature level 6. Only the trash of an owner has a scope. */
  | ({ readonly kind: 'purge'; readonly entries: readonly PurgedEntry[] } & WithScope)
  /** Moves a pin to other peers, unless its allocations are no longer `from`. */
  | {
      readonly kind: 'reallocate'
      readonly cid: CidString
      readonly from: readonly PeerIdString[]
      readonly to: readonly PeerIdString[]
    }
  /** Protects a pin against removal, or removes the protection. Only for groups of feature level 2. */
  | { readonly kind: 'protect'; readonly cid: CidString; readonly protected: boolean }
  /** Many changes in one command, for an import. Their order has no meaning. Unpins CIDs that are not in the pinset without an error. */
  | ({
      readonly kind: 'batch'
      readonly pins: readonly PinRecord[]
      readonly unpins: readonly CidBytes[]
      /** Pins that were added or changed after this time stay as they are. Only for groups of feature level 4. */
      readonly untilMs?: number
    } & WithRemoval)
  /** Adds or replaces the record of a server. */
  | { readonly kind: 'peer-record'; readonly record: PeerRecord }
  /**
   * Adds or replaces a client, and opens a session for its writes. The ID of the session is the index of this command. Cannot be part of a
   * session.
   */
  | { readonly kind: 'client-join'; readonly record: PeerRecord }
  /** Lets a peer join, or changes whether the copies of a storing member count. Only for groups of feature level 5. */
  | { readonly kind: 'peer-admit'; readonly record: PeerRecord }
  /** Begins or ends the draining of a member. */
  | { readonly kind: 'peer-drain'; readonly peerId: PeerIdString; readonly draining: boolean }
  /** Deletes the record of a removed peer. Does nothing if there is none. */
  | { readonly kind: 'peer-forget'; readonly peerId: PeerIdString }
  | { readonly kind: 'token-create'; readonly record: StoredToken }
  /** Creates a token of a backup, unless it exists or was revoked. Only for groups of feature level 6. */
  | { readonly kind: 'token-restore'; readonly record: StoredToken }
  /** Does nothing if there is no such token. `isRemembered`: it cannot be restored. Only for groups of feature level 6. */
  | { readonly kind: 'token-revoke'; readonly id: string; readonly isRemembered?: boolean }
  /** Removes an upload URL, and fails unless it was valid. Only for groups of feature level 9. */
  | { readonly kind: 'upload-spend'; readonly id: string }
  | NameOperation
  | DenialOperation
  | EraseOperation
  | (OwnerOperation & WithRemoval)
  | (SeriesWrite & WithRemoval)
  /** Opens a session. Its ID is the index of this command. Cannot be part of a session. */
  | { readonly kind: 'session-open' }

/**
 * Every peer begins a new digest at this command (`cluster/consensus/digest-reset.ts`). It changes nothing else, because no peer has this ID. It needs no feature
 * level, because every release can read it.
 */
export const DIGEST_RESET = { kind: 'peer-forget', peerId: 'digest-reset' } as const satisfies Operation

/** A cluster admits by invitation only if it has a peer record with this ID, which no peer has. So snapshots need no other kind of record. */
export const INVITE_ONLY_ID = 'inviteOnly'

/** Limits of one `batch`, so that each peer applies it within a few milliseconds. A single pin may exceed the size. */
export const batchLimits = { changes: 512, bytes: 64 * 1024 } as const

/** Splits pins into batches within these limits. */
export function splitBatch(pins: readonly PinRecord[]): PinRecord[][] {
  const batches: PinRecord[][] = []
  let bytes = Number.POSITIVE_INFINITY
  for (const pin of pins) {
    if (bytes + pin.length > batchLimits.bytes || batches.at(-1)!.length >= batchLimits.changes) {
      batches.push([])
      bytes = 0
    }
    batches.at(-1)!.push(pin)
    bytes += pin.length
  }
  return batches
}

/** The result of a command. It is the same on every peer. */
export type OpResult =
  | { readonly ok: true; readonly kind: 'pin' | 'batch' | 'peer-record' | 'peer-forget' | 'token' }
  /** The ID of the session is the index of the command. */
  | { readonly ok: true; readonly kind: 'session-open' }
  /** `at`: the position of a claim that was not made. */
  | { readonly ok: true; readonly kind: 'claims'; readonly refusals: readonly (Refused & { readonly at: number })[] }
  /** `pin` is the removed pin. */
  | { readonly ok: true; readonly kind: 'unpin'; readonly pin: Pin }
  | { readonly ok: false; readonly code: OpErrorCode; readonly message: string }

/** Why a command, or one claim of a command, was refused. */
export interface Refused {
  readonly code: OpErrorCode
  readonly message: string
}

export type OpErrorCode =
  /** The CID to unpin is not pinned. */
  | 'PIN_NOT_FOUND'
  /** The pin is no longer as the command expects it. */
  | 'PIN_CHANGED'
  /** The pin to remove is protected. */
  | 'PIN_PROTECTED'
  /** A sharded root needs the pin to remove, or only owners have it. */
  | 'PIN_NEEDED'
  /** The claims of the CID would take too many bytes. */
  | 'TOO_MANY_CLAIMS'
  /** There is no record of the peer. */
  | 'PEER_NOT_FOUND'
  /** A storing member cannot get other rights, nor can a client become one. */
  | 'PEER_HAS_ROLE'
  /** There would be more than `MAX_PEER_RECORDS` peer records. */
  | 'TOO_MANY_PEERS'
  /** There would be more than `MAX_TOKENS` access tokens. */
  | 'TOO_MANY_TOKENS'
  /** The token to restore exists. */
  | 'TOKEN_PRESENT'
  /** The token to restore, the upload URL or its issuer has ended. */
  | 'TOKEN_REVOKED'
  /** The owner of the token does not exist. */
  | 'TOKEN_WITHOUT_OWNER'
  | NameErrorCode
  | OwnerErrorCode
  | DenialErrorCode
  /** The CID to claim is erased. */
  | 'CONTENT_ERASED'
  /** The series is no longer as the command expects it. */
  | 'SERIES_CHANGED'
  /** The command cannot be decoded. */
  | 'MALFORMED'
  /** This release does not know the kind or version of the command. */
  | 'UNSUPPORTED'
  /** The session is not known any more. The command was not applied now, but an earlier attempt may have been. */
  | 'SESSION_EXPIRED'
  /** The client has already received the answer to this command. It was not applied again. */
  | 'SESSION_ANSWERED'
  /** The session has too many concurrent commands. The command was never applied. */
  | 'SESSION_FULL'
  /** The command was applied before, and its result is no longer stored. */
  | 'RESULT_GONE'

/** Far above the size of any cluster. Limits the memory that a faulty member can use on all peers. */
export const MAX_PEER_RECORDS = 4096

export const OP_VERSION = 1
/** Stored in the log. New kinds must be added, and existing ones never changed. */
export const KIND = {
  pin: 1,
  unpin: 2,
  peerRecord: 3,
  peerForget: 4,
  sessionOpen: 5,
  inSession: 6,
  reallocate: 7,
  peerDrain: 8,
  batch: 9,
  clientJoin: 10,
  tokenCreate: 11,
  tokenRevoke: 12,
  protect: 13,
  unpinUnchanged: 14,
  batchUntil: 15,
  peerAdmit: 16,
  withRemoval: 17,
  purge: 18,
  tokenRevokeRemembered: 19,
  tokenRestore: 20,
  uploadSpend: 36,
  nameCreate: 21,
  nameUpdate: 22,
  nameRemove: 23,
  seriesWrite: 24,
  withScope: 25,
  withMeasuredScope: 26,
  'owner-create': 27,
  'owner-set': 28,
  'owner-remove': 29,
  'owner-claim': 30,
  'owner-settle': 31,
  'deny-add': 43,
  'deny-remove': 44,
  'deny-restore': 45,
  'erase-begin': 46,
  'erase-list': 47,
  erase: 48,
  replace: 49,
  withSharedScope: 50,
  'owner-sweep': 51
} as const

/**
 * Encodes a command.
 *
 * @param stamp - its number in a session
 * @throws {TypeError | RangeError} if the operation cannot be encoded
 */
export function encodeOperation(operation: Operation, stamp?: SessionStamp): Uint8Array {
  const writer = new ByteWriter()
  writer.u8(OP_VERSION)
  if (stamp !== undefined) {
    writer.u8(KIND.inSession)
    writer.varint(stamp.session)
    writer.varint(stamp.sequence)
    writer.varint(stamp.answeredThrough)
  }
  if ('scope' in operation && operation.scope !== undefined) writeScope(writer, operation.scope)
  if ('removal' in operation && operation.removal !== undefined) {
    writer.u8(KIND.withRemoval)
    writeRemoval(writer, operation.removal)
  }
  return writeKind(writer, operation).finish()
}

function writeKind(writer: ByteWriter, operation: Operation): ByteWriter {
  switch (operation.kind) {
    case 'pin':
      return writer.u8(KIND.pin).raw(encodePin(operation.pin))
    case 'unpin':
      return writer.u8(KIND.unpin).raw(cidToBytes(operation.cid))
    case 'unpin-unchanged':
      return writer.u8(KIND.unpinUnchanged).raw(encodePin(operation.pin))
    case 'replace':
      writer.u8(KIND.replace).bytes(cidToBytes(operation.old)).bytes(cidToBytes(operation.successor))
      return operation.pin === undefined ? writer : writer.raw(encodePin(operation.pin))
    case 'purge':
      writer.u8(KIND.purge).varint(operation.entries.length)
      for (const { cidBytes, removedAtMs } of operation.entries) writer.bytes(cidBytes).varint(removedAtMs)
      return writer
    case 'reallocate':
      writer.u8(KIND.reallocate).bytes(cidToBytes(operation.cid))
      return writePeers(writePeers(writer, operation.from), operation.to)
    case 'protect':
      writer.u8(KIND.protect).u8(operation.protected ? 1 : 0)
      return writer.raw(cidToBytes(operation.cid))
    case 'batch':
      if (operation.untilMs === undefined) writer.u8(KIND.batch)
      else writer.u8(KIND.batchUntil).varint(operation.untilMs)
      return writeList(writeList(writer, operation.pins), operation.unpins)
    case 'peer-record':
      return writer.u8(KIND.peerRecord).raw(encodePeerRecord(operation.record))
    case 'client-join':
      return writer.u8(KIND.clientJoin).raw(encodePeerRecord(operation.record))
    case 'peer-admit':
      return writer.u8(KIND.peerAdmit).raw(encodePeerRecord(operation.record))
    case 'peer-drain':
      writer.u8(KIND.peerDrain).u8(operation.draining ? 1 : 0)
      return writer.string(operation.peerId)
    case 'peer-forget':
      return writer.u8(KIND.peerForget).string(operation.peerId)
    case 'token-create':
      return writer.u8(KIND.tokenCreate).raw(encodeTokenRecord(operation.record))
    case 'token-restore':
      return writer.u8(KIND.tokenRestore).raw(encodeTokenRecord(operation.record))
    case 'upload-spend':
      return writer.u8(KIND.uploadSpend).string(operation.id)
    case 'token-revoke':
      return writer
        .u8(operation.isRemembered === true ? KIND.tokenRevokeRemembered : KIND.tokenRevoke)
        .string(operation.id)
    case 'series-write':
      writeSeriesWrite(writer.u8(KIND.seriesWrite), operation)
      return writer
    case 'name-create':
      return writer.u8(KIND.nameCreate).raw(encodeName(operation.name))
    case 'name-update':
      return writer.u8(KIND.nameUpdate).raw(encodeName(withoutKey(operation.name)))
    case 'name-remove':
      return writer.u8(KIND.nameRemove).string(operation.id)
    case 'session-open':
      return writer.u8(KIND.sessionOpen)
    case 'owner-create':
    case 'owner-set':
    case 'owner-remove':
    case 'owner-claim':
    case 'owner-settle':
    case 'owner-sweep':
      return writeOwnerOperation(writer.u8(KIND[operation.kind]), operation)
    case 'deny-add':
    case 'deny-remove':
    case 'deny-restore':
      return writeDenialOperation(writer.u8(KIND[operation.kind]), operation)
    case 'erase-begin':
    case 'erase-list':
    case 'erase':
      return writeEraseOperation(writer.u8(KIND[operation.kind]), operation)
  }
}

function writePeers(writer: ByteWriter, peers: readonly PeerIdString[]): ByteWriter {
  writer.varint(peers.length)
  for (const peer of peers) writer.string(peer)
  return writer
}

function writeList(writer: ByteWriter, list: readonly Uint8Array[]): ByteWriter {
  writer.varint(list.length)
  for (const bytes of list) writer.bytes(bytes)
  return writer
}

function writeScope(writer: ByteWriter, scope: ClaimScope): void {
  const { claimant, replaces = claimant, reference = '', bytes, sharedBytes } = scope
  if (bytes === undefined) writer.u8(KIND.withScope)
  else if (sharedBytes === undefined) writer.u8(KIND.withMeasuredScope).varint(bytes)
  else writer.u8(KIND.withSharedScope).varint(bytes).varint(sharedBytes)
  for (const text of [claimant, replaces, reference]) writer.string(text)
}
