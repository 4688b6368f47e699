/** The JSON and the parameters of the routes through which a backup reads and restores a cluster. `block-frames.ts` has their binary bodies. */

import { BadRequestError } from './errors.ts'
import type { Codec, JsonValue } from './json.ts'
import type { QueryCodec } from './query.ts'
import type { ParamsCodec } from './route.ts'
import { queryFlag, queryOf } from './routes/query-of.ts'
import * as s from './shape.ts'

export const backupLimits = {
  /** In one request for blocks, or for the state of pins. */
  cids: 4096,
  /** In one request to restore. */
  pins: 10_000,
  /** Of the lines of these pins together. */
  pinBytes: 96 * 1024 * 1024,
  /** Of the JSON of all services, or of all tokens. */
  extraBytes: 16 * 1024 * 1024,
  /** Of the JSON of one list of versions, or of one follow. */
  seriesBytes: 256 * 1024,
  /** Of the JSON of the owners and waiting pins in one request. */
  ownersBytes: 1024 * 1024
} as const

const pinsetHead = {
  cluster: s.text,
  /** The log index at which the pinset was read. */
  index: s.integer,
  /** The number of pins that follow. */
  count: s.integer,
  /** A hash of all pins with their options and allocations. */
  version: s.text
}
/** The first line of the pinset. */
export interface PinsetHead extends s.Shape<typeof pinsetHead> {}
export const pinsetHeadCodec: Codec<PinsetHead> = s.object('the head of the pinset', pinsetHead)

/** For each CID of the request, whether it is pinned and a peer has all of its content. */
export const storedCodec: Codec<readonly boolean[]> = s.wrapped('the answer', 'stored', s.list(s.boolean))

const restoredPin = {
  /** `present`: the cluster had the pin, and has kept its options. */
  outcome: s.oneOf(['restored', 'present', 'refused']),
  /** Why the pin was refused, or what it lacks. Otherwise empty. */
  note: s.omitEmpty(s.text)
}
/** What has become of one pin of a restore. */
export interface RestoredPin extends s.Shape<typeof restoredPin> {}
export const restoredPinCodec: Codec<RestoredPin> = s.object('a restored pin', restoredPin)

export interface RestoreQuery {
  /** Also pin what lacks blocks, and do not wait for its copies. */
  readonly allowIncomplete: boolean
}

export const restoreQuery: QueryCodec<RestoreQuery> = queryOf({ allowIncomplete: queryFlag('allow-incomplete') })

/** `isPartial`: only some pins of the backup were restored. */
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

/** Only the peers read the JSON of services and tokens. */
export const extraCodec: Codec<unknown> = { encode: (value) => value as JsonValue, decode: (value) => value }

/** A sentence for each thing that was left out, or that needs attention. */
export const notesCodec: Codec<readonly string[]> = s.wrapped('the answer', 'notes', s.strings())
