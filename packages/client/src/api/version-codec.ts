/** The JSON and the parameters of `/versions` and `/follows`: content that is replaced from time to time. */

import { BadRequestError } from './errors.ts'
import { parseCid } from './identifiers.ts'
import {
  type Codec,
  type JsonObject,
  omitEmpty,
  readBoolean,
  readInteger,
  readList,
  readObject,
  readOptional,
  readRequired,
  readString
} from './json.ts'
import { readPinOptions, writePinOptions } from './pin-options.ts'
import { integerParameter, type QueryCodec, textParameter } from './query.ts'
import { formatTime, parseTime } from './times.ts'
import type { CidString, PinOptions } from './types.ts'

export const versionLimits = { defaultKeep: 5, keep: 100 } as const

export interface NameVersion {
  /** Counts from 1. */
  readonly number: number
  readonly cid: CidString
  readonly publishedAtMs: number
  /** Who has published it. */
  readonly by: string
  /** Whether the name points to it. */
  readonly isCurrent: boolean
}

export interface NameVersions {
  readonly name: string
  /** The name below `/ipns/`. */
  readonly key: string
  /** How many versions stay pinned. */
  readonly keep: number
  /** The newest first. */
  readonly versions: readonly NameVersion[]
  /** Content that is pinned for this name, and was not published yet. */
  readonly pending: readonly { readonly cid: CidString; readonly sinceMs: number }[]
}

export interface Follow {
  /** `/ipns/…` */
  readonly path: string
  /** The content that is pinned for it. */
  readonly cid: CidString
  readonly sinceMs: number
  /** The successor, while it waits for its copies. */
  readonly next?: CidString | undefined
  /** Why the pin may be out of date. Empty if the last check has succeeded. */
  readonly error: string
}

export interface PublishVersionQuery {
  /** 0: as many as before. */
  readonly keep: number
  /** Used if the content is not pinned yet. */
  readonly pin: PinOptions
}

export interface RollBackQuery {
  /** The number of a version. 0: the one before the current one. */
  readonly to: number
}

const timeOf = (json: JsonObject, key: string, at: string): number => readOptional(json, key, at, parseTime) ?? 0

export const nameVersionsCodec: Codec<NameVersions> = {
  encode: ({ name, key, keep, versions, pending }) => ({
    name,
    key,
    keep,
    versions: versions.map(({ number, cid, publishedAtMs, by, isCurrent }) => ({
      number,
      cid,
      published_at: formatTime(publishedAtMs),
      by,
      current: isCurrent
    })),
    pending: pending.map(({ cid, sinceMs }) => ({ cid, since: formatTime(sinceMs) }))
  }),
  decode: (value) => {
    const at = 'versions'
    const json = readObject(value, at)
    return {
      name: readString(json, 'name', at),
      key: readString(json, 'key', at),
      keep: readInteger(json, 'keep', at),
      versions: readList(json, 'versions', at, (item) => {
        const version = readObject(item, at)
        return {
          number: readInteger(version, 'number', at),
          cid: readRequired(version, 'cid', at, parseCid),
          publishedAtMs: timeOf(version, 'published_at', at),
          by: readString(version, 'by', at),
          isCurrent: readBoolean(version, 'current', at)
        }
      }),
      pending: readList(json, 'pending', at, (item) => {
        const pending = readObject(item, at)
        return { cid: readRequired(pending, 'cid', at, parseCid), sinceMs: timeOf(pending, 'since', at) }
      })
    }
  }
}

export const followCodec: Codec<Follow> = {
  encode: ({ path, cid, sinceMs, next, error }) => ({
    path,
    cid,
    since: formatTime(sinceMs),
    next,
    error: omitEmpty(error)
  }),
  decode: (value) => {
    const at = 'follow'
    const json = readObject(value, at)
    return {
      path: readString(json, 'path', at),
      cid: readRequired(json, 'cid', at, parseCid),
      sinceMs: timeOf(json, 'since', at),
      next: readOptional(json, 'next', at, parseCid),
      error: readString(json, 'error', at)
    }
  }
}

export const publishVersionQuery: QueryCodec<PublishVersionQuery> = {
  read(query) {
    const keep = integerParameter(query, 'keep', 0)
    if (textParameter(query, 'keep') !== '' && (keep < 1 || keep > versionLimits.keep))
      throw new BadRequestError(`parameter keep must be from 1 to ${versionLimits.keep}, not ${keep}`)
    return { keep, pin: readPinOptions(query) }
  },
  write({ keep, pin }) {
    const query = writePinOptions(pin)
    if (keep !== 0) query.set('keep', String(keep))
    return query
  }
}

export const rollBackQuery: QueryCodec<RollBackQuery> = {
  read(query) {
    const to = integerParameter(query, 'to', 0)
    if (textParameter(query, 'to') !== '' && to < 1)
      throw new BadRequestError(`parameter to must be the number of a version, not ${to}`)
    return { to }
  },
  write: ({ to }) => new URLSearchParams(to === 0 ? {} : { to: String(to) })
}
