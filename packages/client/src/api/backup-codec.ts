/**
 * The JSON formats and parameters of the routes that back up and restore a cluster. Their binary bodies are defined in
 * `block-frames.ts`.
 */

import { BadRequestError } from './errors.ts'
import type { Codec, JsonValue } from './json.ts'
import { policyRulesCodec } from './policy-codec.ts'
import type { QueryCodec } from './query.ts'
import type { ParamsCodec } from './route.ts'
import { queryFlag, queryOf } from './routes/query-of.ts'
import * as s from './shape.ts'

export const backupLimits = {
  /** Maximum number of CIDs in one request that fetches blocks or checks whether pins are stored. */
  cids: 4096,
  /** Maximum number of pins in one restore request. */
  pins: 10_000,
  /** Maximum total size of the pin lines in one restore request. */
  pinBytes: 96 * 1024 * 1024,
  /** Maximum size of the JSON of all services, of all tokens, or of all names. */
  extraBytes: 16 * 1024 * 1024,
  /** Maximum size of the JSON of one version list or one followed path. */
  seriesBytes: 256 * 1024,
  /** Maximum size of the JSON of the owners and their waiting pins in one request. */
  ownersBytes: 1024 * 1024
} as const

const pinsetHead = {
  cluster: s.text,
  /** The log index at which the pinset was read. */
  index: s.integer,
  /** The number of pins that follow. */
  count: s.integer,
  /** A hash of all pins with their options and allocations. It may begin with `withPrivacyPrefix`. */
  version: s.text,
  /** The rules of the cluster's policy. */
  policy: s.optional(policyRulesCodec)
}
/** The header line that precedes the pins when the pinset is exported. */
export interface PinsetHead extends s.Shape<typeof pinsetHead> {}
export const pinsetHeadCodec: Codec<PinsetHead> = s.object('the head of the pinset', pinsetHead)

/**
 * Begins the `version` of a pinset whose pins say whether they are private. Every release passes the version on from
 * the server to the manifest of a backup.
 */
export const withPrivacyPrefix = 'privacy-'

/** The codec for a list that says, for each requested CID, whether it is pinned and a peer has all of its content. */
export const storedCodec: Codec<readonly boolean[]> = s.wrapped('the answer', 'stored', s.list(s.boolean))

const restoredPin = {
  /** `present` means that the cluster already had the pin, and kept its existing options. */
  outcome: s.oneOf(['restored', 'present', 'refused']),
  /** Why the pin was refused, or what it is missing. Empty if there was no problem. */
  note: s.omitEmpty(s.text),
  /** Set if the pin is a share whose link was on in the backup, and stays off. */
  isLinkOff: s.optional(s.named('link_off', s.boolean))
}
/** The result of restoring one pin from a backup. */
export interface RestoredPin extends s.Shape<typeof restoredPin> {}
export const restoredPinCodec: Codec<RestoredPin> = s.object('a restored pin', restoredPin)

export interface RestoreQuery {
  /**
   * Whether to restore a pin even if some of its blocks are missing. The request does not wait for the copies of such a
   * pin.
   */
  readonly allowIncomplete: boolean
  /** For 0.26.0: its command does not set this, and sends pins without checking that they say what is private. */
  readonly statesPrivacy: boolean
  /** Whether to turn on the links of the restored shares. By default, only their content is restored. */
  readonly withShares: boolean
}

export const restoreQuery: QueryCodec<RestoreQuery> = queryOf({
  allowIncomplete: queryFlag('allow-incomplete'),
  statesPrivacy: queryFlag('states-privacy'),
  withShares: queryFlag('with-shares')
})

const savedStamp = { cid: s.cid, owner: s.omitEmpty(s.text), timestampMs: s.named('timestamp', s.time) }
/**
 * Identifies the claim that a restore has made from a saved pin. Any later change gives a claim a new timestamp.
 * `owner` is empty for the operators.
 */
export interface SavedStamp extends s.Shape<typeof savedStamp> {}
export const savedStampsCodec: Codec<readonly SavedStamp[]> = s.wrapped(
  'the body',
  'pins',
  s.list(s.object('a pin', savedStamp))
)
export const publishedCountCodec: Codec<number> = s.wrapped('the answer', 'published', s.integer)

/** The query of a restore. `isPartial` is true if only some of the backup's pins were restored. */
export const partialQuery: QueryCodec<{ readonly isPartial: boolean }> = queryOf({ isPartial: queryFlag('partial') })

/** What a backup can contain besides pins and content. */
export type BackupExtra = 'services' | 'tokens'

export interface ExtraParams {
  readonly kind: BackupExtra
}

export const extraParams: ParamsCodec<ExtraParams> = {
  read: ({ kind = '' }) => {
    if (kind === 'services' || kind === 'tokens') return { kind }
    throw new BadRequestError(`${JSON.stringify(kind.slice(0, 80))} is neither "services" nor "tokens"`)
  },
  write: ({ kind }) => ({ kind })
}

/** Passes backup data such as services and tokens through unchanged. Only the peers interpret this JSON. */
export const extraCodec: Codec<unknown> = { encode: (value) => value as JsonValue, decode: (value) => value }

/** The codec for the messages of a restore, with one sentence for each item that was skipped or needs attention. */
export const notesCodec: Codec<readonly string[]> = s.wrapped('the answer', 'notes', s.strings())
