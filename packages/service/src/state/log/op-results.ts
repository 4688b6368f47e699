/**
 * Encodes the results of commands. The session of a writer stores the results, so that a retried command gets the same
 * result as its first attempt (`pin-batch.ts`). Most results take a few bytes, but the result of an unpin contains the
 * removed pin.
 */

import { ByteReader, ByteWriter } from '@quorate/base'
import { decodePin } from '../pins/pin-codec.ts'
import type { OpErrorCode, OpResult } from './ops.ts'

/**
 * The first byte of an encoded result. These codes are stored on disk, so add new ones and never change existing ones.
 */
const CODE = { pin: 1, unpin: 2, peerRecord: 3, peerForget: 4, error: 5, batch: 6, token: 7, claims: 8 } as const

const PLAIN = {
  pin: Uint8Array.of(CODE.pin),
  batch: Uint8Array.of(CODE.batch),
  'peer-record': Uint8Array.of(CODE.peerRecord),
  'peer-forget': Uint8Array.of(CODE.peerForget),
  token: Uint8Array.of(CODE.token)
} as const
const PLAIN_KINDS = Object.keys(PLAIN) as (keyof typeof PLAIN)[]

/** The result of a command that can be part of a session. */
export type SessionResult = Exclude<OpResult, { readonly kind: 'session-open' }>

/** The outcome of applying a command. For an unpin, `record` is the encoded pin that was removed. */
export interface CommandOutcome {
  readonly result: SessionResult
  readonly record?: Uint8Array
}

export const refusal = (code: OpErrorCode, message: string): SessionResult => ({ ok: false, code, message })

/**
 * The codes that record the outcome of each command in the digest (the running checksum of the state). They must never
 * change, because peers of different releases compare their digests.
 */
export const OUTCOME = {
  error: 0,
  pin: 1,
  unpin: 2,
  'peer-record': 3,
  'peer-forget': 4,
  'session-open': 5,
  /** The command was a retry, and the session's stored result was returned. */
  repeated: 6,
  /** A command with several changes has finished. This code follows the outcomes of the individual changes. */
  batch: 7,
  token: 8,
  /** A pin was moved to the trash. This code precedes the outcome of the unpin. */
  trashed: 9,
  purged: 10,
  revoked: 11,
  name: 12,
  series: 13,
  owner: 14,
  owned: 15,
  denial: 16,
  tree: 17,
  fence: 18,
  policy: 19
} as const

/** @param record - the encoded pin that was removed, if the result is that of a successful unpin */
export function encodeResult(result: SessionResult, record: Uint8Array | undefined): Uint8Array {
  if (result.ok && result.kind === 'claims') {
    const writer = new ByteWriter().u8(CODE.claims).varint(result.refusals.length)
    for (const { at, code, message } of result.refusals) writer.varint(at).string(code).string(message)
    return writer.finish()
  }
  if (result.ok && result.kind !== 'unpin') return PLAIN[result.kind]
  const writer = new ByteWriter(1 + (record?.length ?? 64))
  if (result.ok) {
    writer.u8(CODE.unpin)
    writer.raw(record ?? new Uint8Array(0))
  } else {
    writer.u8(CODE.error)
    writer.string(result.code)
    writer.string(result.message)
  }
  return writer.finish()
}

/** @throws {MalformedError} if the bytes are not a result */
export function decodeResult(bytes: Uint8Array): OpResult {
  const reader = new ByteReader(bytes)
  const code = reader.u8()
  const kind = PLAIN_KINDS.find((plain) => PLAIN[plain][0] === code)
  if (kind !== undefined) return { ok: true, kind }
  switch (code) {
    case CODE.claims: {
      const read = () => ({ at: reader.varint(), code: reader.string() as OpErrorCode, message: reader.string() })
      return { ok: true, kind: 'claims', refusals: Array.from({ length: reader.count(3) }, read) }
    }
    case CODE.unpin:
      return { ok: true, kind: 'unpin', pin: decodePin(reader.raw(reader.remaining)).pin }
    default:
      return { ok: false, code: reader.string() as OpErrorCode, message: reader.string() }
  }
}
