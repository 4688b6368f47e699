/** Decodes the commands of the log (`ops.ts`). A command that is accepted here must not throw when it is applied. */

import { ByteReader, MalformedError } from '@quorate/base'
import { type CidString, checkAllocations, checkPin, type PeerIdString, type Pin } from '@quorate/client/api'
import type { SessionStamp } from '@quorate/raft'
import * as codec from '../codec.ts'
import { readSeriesWrite, type SeriesWrite } from '../names/series.ts'
import { claimsIn } from '../owners/owner-ops.ts'
import { isOfOwner, isOfTree, ownerOf } from '../pins/claims.ts'
import { cidFromBytes, decodePin } from '../pins/pin-codec.ts'
import { readRemoval } from '../pins/removed-pin.ts'
import { readClaimant } from '../pins/stored-claims.ts'
import {
  type CidBytes,
  type ClaimScope,
  COMMANDS,
  type DeclaredOperation,
  KIND,
  mergesCodec,
  OP_VERSION,
  type PinRecord,
  type PurgedEntry,
  type WithRemoval
} from './ops.ts'

/** The kinds in `COMMANDS`, by their kind byte. */
const DECLARED_KINDS = new Map<number, keyof typeof COMMANDS>(
  (Object.keys(COMMANDS) as (keyof typeof COMMANDS)[]).map((name) => [KIND[name], name])
)

/**
 * Upper bound for the numbers in a session stamp. The keys of the session table have a fixed number of digits, so
 * larger numbers would not fit.
 */
const STAMP_LIMIT = 2 ** 48

/**
 * A command as decoded from the log. Where a pin has a `record`, that is the encoded pin, which the state can store
 * without encoding it again.
 */
export type DecodedOperation = DecodedKind &
  WithRemoval & {
    /** The session and sequence number of the command. Undefined if the command is not part of a session. */
    readonly stamp?: SessionStamp
  }

export type DecodedPinChange =
  | { readonly kind: 'pin'; readonly pin: Pin; readonly cidBytes: CidBytes; readonly record: PinRecord }
  | { readonly kind: 'unpin'; readonly cid: CidString; readonly cidBytes: CidBytes }

type DecodedKind =
  | SeriesWrite
  | DeclaredOperation
  | DecodedPinChange
  | {
      readonly kind: 'replace'
      /** The CID of the pin that is replaced. */
      readonly cid: CidString
      readonly cidBytes: CidBytes
      readonly successor: CidString
      readonly claim: Extract<DecodedPinChange, { kind: 'pin' }> | undefined
    }
  | { readonly kind: 'purge'; readonly entries: readonly PurgedEntry[] }
  | { readonly kind: 'batch'; readonly changes: readonly DecodedPinChange[]; readonly untilMs: number | undefined }
  | {
      readonly kind: 'unpin-unchanged'
      readonly cid: CidString
      readonly cidBytes: Uint8Array
      readonly record: PinRecord
    }
  | {
      readonly kind: 'reallocate'
      readonly cid: CidString
      readonly cidBytes: Uint8Array
      readonly from: readonly PeerIdString[]
      readonly to: readonly PeerIdString[]
    }
  | { readonly kind: 'protect'; readonly cid: CidString; readonly cidBytes: Uint8Array; readonly protected: boolean }
  | {
      readonly kind: 'switch-shards'
      readonly cid: CidString
      readonly cidBytes: Uint8Array
      readonly from: CidString | undefined
      readonly to: CidString
    }
  | { readonly kind: 'token-revoke'; readonly id: string; readonly isRemembered?: true }
  | { readonly kind: 'error'; readonly code: 'MALFORMED' | 'UNSUPPORTED'; readonly message: string }

/** Decodes a command. It never throws for invalid input, but returns a command of the kind `error`. */
export function decodeOperation(payload: Uint8Array): DecodedOperation {
  const reader = new ByteReader(payload)
  return orError(() => {
    const version = reader.u8()
    if (version !== OP_VERSION) {
      return unsupported(`cannot apply a command of version ${version}: this release knows ${OP_VERSION}`)
    }
    const kind = reader.u8()
    if (kind !== KIND.inSession) return decodeKind(kind, reader)
    const stamp = { session: reader.varint(), sequence: reader.varint(), answeredThrough: reader.varint() }
    if (Math.max(stamp.session, stamp.sequence, stamp.answeredThrough) >= STAMP_LIMIT)
      throw new MalformedError('a number in its stamp is 2^48 or more')
    // The stamp is valid, so it is kept even if the rest cannot be decoded. The session then stores the error as the
    // result for this sequence number.
    return { ...orError(() => decodeInSession(reader)), stamp }
  })
}

function orError(decode: () => DecodedOperation): DecodedOperation {
  try {
    return decode()
  } catch (error) {
    if (error instanceof MalformedError)
      return { kind: 'error', code: 'MALFORMED', message: `cannot read the command: ${error.message}` }
    throw error
  }
}

const unsupported = (message: string): DecodedKind => ({ kind: 'error', code: 'UNSUPPORTED', message })

const REMOVING_KINDS: readonly number[] = [
  KIND.unpin,
  KIND.unpinUnchanged,
  KIND.replace,
  KIND.batch,
  KIND.batchUntil,
  KIND.seriesWrite,
  KIND['owner-claim'],
  KIND['owner-settle']
]

const SCOPED_KINDS: readonly number[] = [KIND.pin, KIND.withRemoval, ...REMOVING_KINDS]

function readScope(reader: ByteReader): ClaimScope {
  const [claimant, replaces, reference] = [readClaimant(reader), readClaimant(reader), reader.string()]
  if (ownerOf(claimant) !== ownerOf(replaces)) throw new MalformedError(`${claimant} cannot take over from ${replaces}`)
  if (isOfTree({ claimant }) || isOfTree({ claimant: replaces }))
    throw new MalformedError('only the commands of a tree change its claims')
  return { claimant, ...(replaces !== claimant && { replaces }), ...(reference !== '' && { reference }) }
}

function decodeInSession(reader: ByteReader): DecodedOperation {
  const kind = reader.u8()
  if (kind === KIND['session-open'] || kind === KIND['client-join']) {
    throw new MalformedError('it opens a session, and is itself part of one')
  }
  return decodeKind(kind, reader)
}

function decodeKind(kind: number, reader: ByteReader): DecodedOperation {
  switch (kind) {
    case KIND.withScope:
    case KIND.withMeasuredScope:
    case KIND.withSpareScope:
    case KIND.withUploadScope:
    case KIND.withMergeScope:
    case KIND.withSharedScope: {
      const scope: ClaimScope = {
        ...(kind === KIND.withUploadScope
          ? { upload: codec.flag.read(reader) ? 'rename' : 'keep-name' }
          : kind === KIND.withMergeScope
            ? { merges: mergesCodec.read(reader) }
            : kind !== KIND.withScope && { bytes: reader.varint() }),
        ...(kind === KIND.withSharedScope && { sharedBytes: reader.varint() }),
        ...(kind === KIND.withSpareScope && { spareBytes: reader.varint() }),
        ...readScope(reader)
      }
      const inner = reader.u8()
      if (!SCOPED_KINDS.includes(inner) && !(inner === KIND.purge && isOfOwner(scope)))
        throw new MalformedError(`a command of kind ${inner} changes no claims`)
      const operation = decodeKind(inner, reader)
      // Purging an owner's trash needs valid CIDs, so they are checked here. Purging the operators' trash accepts any
      // bytes, as earlier releases do.
      if (operation.kind === 'purge') for (const { cidBytes } of operation.entries) cidFromBytes(cidBytes)
      return { ...operation, scope }
    }
    case KIND.withRemoval: {
      const removal = readRemoval(reader)
      const inner = reader.u8()
      if (!REMOVING_KINDS.includes(inner)) throw new MalformedError(`a command of kind ${inner} removes no pins`)
      return { ...decodeKind(inner, reader), removal }
    }
    case KIND.purge: {
      const length = reader.count(2)
      const entries = Array.from({ length }, () => ({ cidBytes: reader.bytes(), removedAtMs: reader.varint() }))
      return ended(reader, { kind: 'purge', entries })
    }
    case KIND.pin:
      return decodePinned(reader.raw(reader.remaining))
    case KIND.unpin:
      return decodeUnpinned(reader.raw(reader.remaining))
    case KIND.replace:
      return decodeReplace(reader)
    case KIND.batch:
      return decodeBatch(reader, undefined)
    case KIND.batchUntil:
      return decodeBatch(reader, reader.varint())
    case KIND.unpinUnchanged: {
      const record = reader.raw(reader.remaining)
      const { pin, cidBytes } = decodePin(record)
      return { kind: 'unpin-unchanged', cid: pin.cid, cidBytes, record }
    }
    case KIND.reallocate: {
      const cidBytes = reader.bytes()
      const [from, to] = [codec.strings.read(reader), codec.strings.read(reader)]
      reader.end()
      return { kind: 'reallocate', cid: cidFromBytes(cidBytes), cidBytes, from, to }
    }
    case KIND.protect: {
      const isProtected = reader.u8() === 1
      const cidBytes = reader.raw(reader.remaining)
      return { kind: 'protect', cid: cidFromBytes(cidBytes), cidBytes, protected: isProtected }
    }
    case KIND['switch-shards']: {
      const [cidBytes, to] = [reader.bytes(), cidFromBytes(reader.bytes())]
      const from = reader.remaining === 0 ? undefined : cidFromBytes(reader.raw(reader.remaining))
      return { kind: 'switch-shards', cid: cidFromBytes(cidBytes), cidBytes, from, to }
    }
    case KIND.tokenRevoke:
      return ended(reader, { kind: 'token-revoke', id: reader.string() })
    case KIND.tokenRevokeRemembered:
      return ended(reader, { kind: 'token-revoke', id: reader.string(), isRemembered: true })
    case KIND.seriesWrite:
      return readSeriesWrite(reader)
    default: {
      const name = DECLARED_KINDS.get(kind)
      if (name !== undefined) return ended(reader, { kind: name, ...COMMANDS[name].read(reader) } as DeclaredOperation)
      return unsupported(`cannot apply a command of kind ${kind}: this release does not know it`)
    }
  }
}

/** @throws {MalformedError} if bytes follow the operation */
function ended(reader: ByteReader, operation: DecodedKind): DecodedKind {
  reader.end()
  return operation
}

function decodeBatch(reader: ByteReader, untilMs: number | undefined): DecodedKind {
  const changes: DecodedPinChange[] = []
  for (const decode of [decodePinned, decodeUnpinned]) {
    for (let left = reader.count(1); left > 0; left--) changes.push(decode(reader.bytes()))
  }
  return ended(reader, { kind: 'batch', changes, untilMs })
}

function decodeReplace(reader: ByteReader): DecodedKind {
  const [cidBytes, successor] = [reader.bytes(), cidFromBytes(reader.bytes())]
  const cid = cidFromBytes(cidBytes)
  const claim = reader.remaining === 0 ? undefined : decodePinned(reader.raw(reader.remaining))
  if (cid === successor || (claim !== undefined && claim.pin.cid !== successor))
    throw new MalformedError(`it cannot replace ${cid} with ${successor}`)
  return { kind: 'replace', cid, cidBytes, successor, claim }
}

function decodePinned(record: PinRecord): Extract<DecodedPinChange, { kind: 'pin' }> {
  const { pin, cidBytes } = decodePin(record)
  return { kind: 'pin', pin, cidBytes, record }
}

const decodeUnpinned = (cidBytes: CidBytes): DecodedPinChange => ({
  kind: 'unpin',
  cid: cidFromBytes(cidBytes),
  cidBytes
})

/**
 * Decodes a command from another peer, and rejects it if one of its pins exceeds the limits. This check must happen
 * before the command enters the log, because every peer must apply whatever is in the log.
 *
 * @throws {BadRequestError} if a pin exceeds the limits
 */
export function checkCommand(payload: Uint8Array): DecodedOperation {
  const operation = decodeOperation(payload)
  const changes = operation.kind === 'batch' ? operation.changes : [operation]
  for (const change of changes) if (change.kind === 'pin') checkPin(change.pin)
  if (operation.kind === 'series-write' && operation.pin !== undefined) checkPin(operation.pin)
  if (operation.kind === 'replace' && operation.claim !== undefined) checkPin(operation.claim.pin)
  if ('owner' in operation) for (const { pin } of claimsIn(operation)) checkPin(pin)
  if (operation.kind === 'reallocate') checkAllocations(operation.to)
  if (operation.kind === 'tree-stage' && operation.staged !== undefined)
    for (const peers of [operation.staged.allocations, operation.staged.from]) checkAllocations(peers)
  return operation
}
