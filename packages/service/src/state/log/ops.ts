/**
 * Defines the commands in the log and their results. `cluster/consensus/` proposes commands, `read-op.ts` decodes them,
 * and `pinset-state.ts` applies them.
 *
 * An encoded command consists of a version byte, a kind byte and the data for that kind. Up to three optional prefixes
 * come between the version byte and the kind byte. Each prefix has a kind byte of its own, and they appear in this
 * order:
 *
 * 1. The *stamp*: the writer's session and the command's sequence number, so that a retried command is applied once.
 * 2. The *scope*: whose claims the command changes.
 * 3. The *removal*: what the trash records about the pins that the command removes.
 *
 * A command that this release cannot read changes nothing, and gets the result `MALFORMED` or `UNSUPPORTED`. It must
 * not throw, because an exception would stop every peer at the same log entry forever. Peers of different releases
 * would apply a new kind differently, so a new kind may be proposed only once every server supports it
 * (`feature-levels.ts`).
 */

import { ByteWriter } from '@quorate/base'
import type { CidString, PeerIdString, Pin } from '@quorate/client/api'
import type { Claimant, Removal, UploadMerge } from '@quorate/ports'
import type { SessionStamp } from '@quorate/raft'
import { decodeTokenRecord, encodeTokenRecord } from '../access/access-token.ts'
import { decodePeerRecord, encodePeerRecord, peerPrivacyCommands } from '../access/peer-record.ts'
import * as codec from '../codec.ts'
import { type SeriesWrite, writeSeriesWrite } from '../names/series.ts'
import { type NameErrorCode, nameCommands } from '../names/stored-name.ts'
import { type OwnerErrorCode, type OwnerOperation, ownerCommands } from '../owners/owner-ops.ts'
import type { ClaimChanges } from '../pins/option-merge.ts'
import { cidToBytes, encodePin } from '../pins/pin-codec.ts'
import { writeRemoval } from '../pins/removed-pin.ts'
import { policyCommands } from '../policy/stored-policy.ts'
import { eraseCommands } from '../takedown/erase-ops.ts'
import { type DenialErrorCode, denialCommands } from '../takedown/stored-denial.ts'
import { lockCommands } from '../trees/lock-ops.ts'
import { treeCommands } from '../trees/tree-ops.ts'

/** A pin as `pin-codec.ts` encodes it. */
export type PinRecord = Uint8Array
export type CidBytes = Uint8Array

/** Whose claims a command changes. */
export interface ClaimScope {
  readonly claimant: Claimant
  /** Another claimant, whose claims are replaced by the new ones. */
  readonly replaces?: Claimant | undefined
  /**
   * For removing a root's claim on a shard: the `reference` of that root, which is its last shard. If the root has been
   * pinned again with a different last shard, the removal is refused.
   */
  readonly reference?: CidString | undefined
  /** The measured size of the content that an owner's series claims. */
  readonly bytes?: number | undefined
  /**
   * Set together with `bytes` when a follow pins its next content: the size of the blocks that the next content shares
   * with the current content.
   */
  readonly sharedBytes?: number | undefined
  /** Set together with `bytes` when a version is staged. See `NewClaim.spareBytes`. */
  readonly spareBytes?: number | undefined
  /** Set if the new claims come from an upload of the operators (`upload-merge.ts`). Needs `SAFE_DEFAULTS_LEVEL`. */
  readonly upload?: UploadMerge | undefined
  /**
   * For each pin of a batch, in order: what it changes in the existing claim (`option-merge.ts`), or undefined if it
   * replaces that claim. Needs `PIN_REQUESTS_LEVEL`.
   */
  readonly merges?: readonly (ClaimChanges | undefined)[] | undefined
}

export const mergesCodec = codec.list(codec.optional(codec.strings, codec.flag), 1)

interface WithScope {
  /** Whose claims the command changes. Commands in logs from before claims have none. */
  readonly scope?: ClaimScope | undefined
}

export interface WithRemoval extends WithScope {
  /** If set, the pins that the command removes are moved to the trash. */
  readonly removal?: Removal | undefined
}

/**
 * Identifies an entry of the trash. The time is included, so that a purge does not delete the entry of a later removal
 * of the same CID.
 */
export interface PurgedEntry {
  readonly cidBytes: CidBytes
  readonly removedAtMs: number
}

const withPeerRecord = codec.struct({ record: codec.converted(codec.rest, encodePeerRecord, decodePeerRecord) })
const withToken = codec.struct({ record: codec.converted(codec.rest, encodeTokenRecord, decodeTokenRecord) })

/**
 * The layouts of the bytes that follow the kind byte. A new command needs an entry here and in `KIND`. The other
 * commands of `Operation` are encoded by hand, mostly because they have two kind bytes or are decoded to another form.
 */
export const COMMANDS = {
  /** Adds or replaces the record of a server. */
  'peer-record': withPeerRecord,
  /**
   * Adds or replaces the record of a client, and opens a session for the client's writes. The ID of the session is the
   * log index of this command. The command itself cannot be part of a session.
   */
  'client-join': withPeerRecord,
  /**
   * Permits a peer to join, or changes whether the copies of a storing member count towards the replication factor.
   */
  'peer-admit': withPeerRecord,
  /** Begins or ends the draining of a member. */
  'peer-drain': codec.struct({ draining: codec.flag, peerId: codec.string }),
  ...peerPrivacyCommands,
  /** Deletes the record of a removed peer. Does nothing if there is none. */
  'peer-forget': codec.struct({ peerId: codec.string }),
  'token-create': withToken,
  /** Restores a token from a backup. Fails if the token exists or was revoked. */
  'token-restore': withToken,
  /** Consumes an upload URL, so that it cannot be used again. Fails if the URL is not valid. */
  'upload-spend': codec.struct({ id: codec.string }),
  /**
   * Opens a session. The ID of the session is the log index of this command. The command itself cannot be part of a
   * session.
   */
  'session-open': codec.struct({}),
  ...nameCommands,
  ...ownerCommands,
  ...denialCommands,
  ...eraseCommands,
  ...treeCommands,
  ...lockCommands,
  ...policyCommands,
  /** See `fence.ts`. */
  fence: codec.struct({ to: codec.varint })
}
export type DeclaredOperation = codec.Commands<typeof COMMANDS>

/** A command of the log, before it is encoded. */
export type Operation =
  /** Adds or replaces a claim. */
  | ({ readonly kind: 'pin'; readonly pin: Pin } & WithScope)
  | ({ readonly kind: 'unpin'; readonly cid: CidString } & WithRemoval)
  /** Removes a claim, but only if it still equals `pin`. */
  | ({ readonly kind: 'unpin-unchanged'; readonly pin: Pin } & WithRemoval)
  /**
   * Replaces `old` with `successor`. The scope's claims on `old` become a superseded claim, which keeps the old content
   * until the successor has its copies. `pin` is the new claim on the successor, and is omitted if that claim already
   * exists. Either both changes are made or neither.
   */
  | ({
      readonly kind: 'replace'
      readonly old: CidString
      readonly successor: CidString
      readonly pin?: Pin | undefined
    } & WithRemoval)
  /**
   * Deletes entries of the trash, and ignores missing ones. A scope selects the trash of an owner. Without a scope, the
   * command purges the operators' trash.
   */
  | ({ readonly kind: 'purge'; readonly entries: readonly PurgedEntry[] } & WithScope)
  /** Changes the allocations of a pin to `to`, but only if they still equal `from`. */
  | {
      readonly kind: 'reallocate'
      readonly cid: CidString
      readonly from: readonly PeerIdString[]
      readonly to: readonly PeerIdString[]
    }
  /** Protects a pin against removal, or removes the protection. */
  | { readonly kind: 'protect'; readonly cid: CidString; readonly protected: boolean }
  /**
   * Changes the last shard of a sharded root to `to`, but only if it is still `from`. Every claim stays as it is. Needs
   * `SHARD_SWITCH_LEVEL`.
   */
  | {
      readonly kind: 'switch-shards'
      readonly cid: CidString
      readonly from: CidString | undefined
      readonly to: CidString
    }
  /**
   * Pins and unpins many CIDs in one command, for example for an import. The order of the changes has no meaning.
   * Unpinning a CID that is not in the pinset is not an error.
   */
  | ({
      readonly kind: 'batch'
      readonly pins: readonly PinRecord[]
      readonly unpins: readonly CidBytes[]
      /** If set, the command skips pins that were added or changed after this time. */
      readonly untilMs?: number
    } & WithRemoval)
  /**
   * Revokes a token, and does nothing if there is no such token. With `isRemembered`, the state records the ID
   * so that no backup can restore the token.
   */
  | { readonly kind: 'token-revoke'; readonly id: string; readonly isRemembered?: boolean }
  | Exclude<DeclaredOperation, OwnerOperation>
  | (OwnerOperation & WithRemoval)
  | (SeriesWrite & WithRemoval)

/**
 * The command at which every peer restarts its digest, the running checksum of the state
 * (`cluster/consensus/digest-reset.ts`). It is a `peer-forget` for an ID that no peer has, so it changes nothing else.
 */
export const DIGEST_RESET = { kind: 'peer-forget', peerId: 'digest-reset' } as const satisfies Operation

/**
 * The ID of a dummy peer record, whose presence makes the cluster invitation-only. No real peer has this ID. Storing
 * the setting as a peer record avoids a new kind of record in snapshots.
 */
export const INVITE_ONLY_ID = 'inviteOnly'

/**
 * Limits of one `batch` command, chosen so that each peer applies it within a few milliseconds. A batch with a single
 * pin may exceed the size limit.
 */
export const batchLimits = { changes: 512, bytes: 64 * 1024 } as const

/** Splits pins into batches that stay within `batchLimits`. */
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
  /** A session was opened. Its ID is the log index of the command. */
  | { readonly ok: true; readonly kind: 'session-open' }
  /**
   * The result of `owner-claim`. `refusals` lists the refused claims, and `at` is the position of each in the command.
   */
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
  /** The pin has changed since the proposer of the command read it. */
  | 'PIN_CHANGED'
  /** The pin to remove is protected. */
  | 'PIN_PROTECTED'
  /** The pin cannot be removed, because a sharded root needs it, or because only owners or trees claim it. */
  | 'PIN_NEEDED'
  /** The claims of the CID would take too many bytes. */
  | 'TOO_MANY_CLAIMS'
  /** There is no record of the peer. */
  | 'PEER_NOT_FOUND'
  /** The command would turn a storing member into a member with more rights, or a client into a storing member. */
  | 'PEER_HAS_ROLE'
  /** There would be more than `MAX_PEER_RECORDS` peer records. */
  | 'TOO_MANY_PEERS'
  /** There would be too many access tokens or upload URLs (`tokenLimits`). */
  | 'TOO_MANY_TOKENS'
  /** The token to restore already exists. */
  | 'TOKEN_PRESENT'
  /**
   * The token to restore was revoked, the upload URL was already used, or the token that issued the URL was revoked.
   */
  | 'TOKEN_REVOKED'
  /** The owner of the token does not exist. */
  | 'TOKEN_WITHOUT_OWNER'
  | NameErrorCode
  | OwnerErrorCode
  | DenialErrorCode
  /** The CID cannot be claimed, because its content was erased. */
  | 'CONTENT_ERASED'
  /** The series has changed since the proposer of the command read it. */
  | 'SERIES_CHANGED'
  /** The tree has another revision or staged version than the command expects, or its fence has been passed. */
  | 'TREE_CHANGED'
  /** The command cannot be decoded. */
  | 'MALFORMED'
  /** This release does not know the kind or version of the command. */
  | 'UNSUPPORTED'
  /**
   * The session has expired. This attempt was not applied, but an earlier attempt of the same command may have been.
   */
  | 'SESSION_EXPIRED'
  /** The writer has already acknowledged the result of this command. The command was not applied again. */
  | 'SESSION_ANSWERED'
  /** The session has too many concurrent commands. The command was never applied. */
  | 'SESSION_FULL'
  /** The command was applied before, and its result is no longer stored. */
  | 'RESULT_GONE'

/**
 * Maximum number of peer records. It is far above the size of any cluster, and bounds the memory that a faulty member
 * can consume on every peer.
 */
export const MAX_PEER_RECORDS = 4096

export const OP_VERSION = 1
/**
 * The kind bytes of commands and their prefixes. They are stored in the log, so add new kinds and never change existing
 * ones.
 */
export const KIND = {
  pin: 1,
  unpin: 2,
  'peer-record': 3,
  'peer-forget': 4,
  'session-open': 5,
  inSession: 6,
  reallocate: 7,
  'peer-drain': 8,
  'peer-node': 72,
  'peer-allow-private': 71,
  batch: 9,
  'client-join': 10,
  'token-create': 11,
  tokenRevoke: 12,
  protect: 13,
  'switch-shards': 131,
  unpinUnchanged: 14,
  batchUntil: 15,
  'peer-admit': 16,
  withRemoval: 17,
  purge: 18,
  tokenRevokeRemembered: 19,
  'token-restore': 20,
  'upload-spend': 36,
  'name-create': 21,
  'name-update': 22,
  'name-remove': 23,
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
  'owner-sweep': 51,
  'tree-stage': 52,
  'tree-switch': 53,
  'tree-remove': 54,
  'tree-purged': 55,
  'tree-keep': 56,
  withSpareScope: 57,
  withUploadScope: 90,
  withMergeScope: 110,
  fence: 58,
  'tree-commit': 59,
  'owner-count': 60,
  'privacy-begin': 61,
  'policy-set': 70,
  'tree-public': 62,
  'tree-lock': 120
} as const

/**
 * Encodes a command.
 *
 * @param stamp - the session and sequence number of the command, if it is part of a session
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

const records = codec.list(codec.bytes, 1)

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
      codec.strings.write(writer, operation.from)
      codec.strings.write(writer, operation.to)
      return writer
    case 'protect':
      writer.u8(KIND.protect).u8(operation.protected ? 1 : 0)
      return writer.raw(cidToBytes(operation.cid))
    case 'switch-shards':
      writer.u8(KIND['switch-shards']).bytes(cidToBytes(operation.cid)).bytes(cidToBytes(operation.to))
      return operation.from === undefined ? writer : writer.raw(cidToBytes(operation.from))
    case 'batch':
      if (operation.untilMs === undefined) writer.u8(KIND.batch)
      else writer.u8(KIND.batchUntil).varint(operation.untilMs)
      records.write(writer, operation.pins)
      records.write(writer, operation.unpins)
      return writer
    case 'token-revoke':
      return writer
        .u8(operation.isRemembered === true ? KIND.tokenRevokeRemembered : KIND.tokenRevoke)
        .string(operation.id)
    case 'series-write':
      writeSeriesWrite(writer.u8(KIND.seriesWrite), operation)
      return writer
    default: {
      const layout: codec.Codec<unknown> = COMMANDS[operation.kind]
      layout.write(writer.u8(KIND[operation.kind]), operation)
      return writer
    }
  }
}

function writeScope(writer: ByteWriter, scope: ClaimScope): void {
  const { claimant, replaces = claimant, reference = '', bytes, sharedBytes, spareBytes, upload } = scope
  if (upload !== undefined) writer.u8(KIND.withUploadScope).u8(upload === 'rename' ? 1 : 0)
  else if (scope.merges !== undefined) mergesCodec.write(writer.u8(KIND.withMergeScope), scope.merges)
  else if (bytes === undefined) writer.u8(KIND.withScope)
  else if (spareBytes) writer.u8(KIND.withSpareScope).varint(bytes).varint(spareBytes)
  else if (sharedBytes === undefined) writer.u8(KIND.withMeasuredScope).varint(bytes)
  else writer.u8(KIND.withSharedScope).varint(bytes).varint(sharedBytes)
  for (const text of [claimant, replaces, reference]) writer.string(text)
}
