/** The JSON and the parameters of the routes through which a backup reads and restores a cluster. `block-frames.ts` has their binary bodies. */

import { BadRequestError } from './errors.ts'
import {
  type Codec,
  DecodeError,
  type JsonValue,
  omitEmpty,
  readBoolean,
  readInteger,
  readList,
  readObject,
  readRequired,
  readString,
  readStrings
} from './json.ts'
import { booleanParameter, type QueryCodec } from './query.ts'
import type { ParamsCodec } from './route.ts'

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
  seriesBytes: 256 * 1024
} as const

/** The first line of the pinset. */
export interface PinsetHead {
  readonly cluster: string
  /** The log index at which the pinset was read. */
  readonly index: number
  /** The number of pins that follow. */
  readonly count: number
  /** A hash of all pins with their options and allocations. */
  readonly version: string
}

export const pinsetHeadCodec: Codec<PinsetHead> = {
  encode: ({ cluster, index, count, version }) => ({ cluster, index, count, version }),
  decode: (value) => {
    const at = 'the head of the pinset'
    const json = readObject(value, at)
    return {
      cluster: readString(json, 'cluster', at),
      index: readInteger(json, 'index', at),
      count: readInteger(json, 'count', at),
      version: readRequired(json, 'version', at, String)
    }
  }
}

/** For each CID of the request, whether it is pinned and a peer has all of its content. */
export const storedCodec: Codec<readonly boolean[]> = {
  encode: (stored) => ({ stored }),
  decode: (value) =>
    readList(readObject(value, 'the answer'), 'stored', 'the answer', (stored) =>
      readBoolean({ stored }, 'stored', 'the answer')
    )
}

const outcomes = ['restored', 'present', 'refused'] as const

/** What has become of one pin of a restore. */
export interface RestoredPin {
  /** `present`: the cluster had the pin, and has kept its options. */
  readonly outcome: (typeof outcomes)[number]
  /** Why the pin was refused, or what it lacks. Otherwise empty. */
  readonly note: string
}

export const restoredPinCodec: Codec<RestoredPin> = {
  encode: ({ outcome, note }) => ({ outcome, note: omitEmpty(note) }),
  decode: (value) => {
    const at = 'a restored pin'
    const json = readObject(value, at)
    const outcome = outcomes.find((known) => known === json.outcome)
    if (outcome === undefined) throw new DecodeError(`${at}.outcome`, `expected one of ${outcomes.join(', ')}`)
    return { outcome, note: readString(json, 'note', at) }
  }
}

export interface RestoreQuery {
  /** Also pin what lacks blocks, and do not wait for its copies. */
  readonly allowIncomplete: boolean
}

export const restoreQuery: QueryCodec<RestoreQuery> = {
  read: (query) => ({ allowIncomplete: booleanParameter(query, 'allow-incomplete', false) }),
  write: ({ allowIncomplete }) => new URLSearchParams(allowIncomplete ? { 'allow-incomplete': 'true' } : {})
}

/** `isPartial`: only some pins of the backup were restored. */
export const partialQuery: QueryCodec<{ readonly isPartial: boolean }> = {
  read: (query) => ({ isPartial: booleanParameter(query, 'partial', false) }),
  write: ({ isPartial }) => new URLSearchParams(isPartial ? { partial: 'true' } : {})
}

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
export const notesCodec: Codec<readonly string[]> = {
  encode: (notes) => ({ notes }),
  decode: (value) => readStrings(readObject(value, 'the answer'), 'notes', 'the answer', String)
}
