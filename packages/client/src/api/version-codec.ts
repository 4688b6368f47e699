/**
 * The JSON formats and parameters of `/versions` and `/follows`. A *version* is content that was published under one of
 * the cluster's IPNS names. A *follow* is a pin that is updated to whatever an IPNS path points to.
 */

import { BadRequestError } from './errors.ts'
import type { Codec } from './json.ts'
import type { PinOptions } from './pin-codec.ts'
import { readPinOptions, writePinOptions } from './pin-options.ts'
import { integerParameter, type QueryCodec, textParameter } from './query.ts'
import * as s from './shape.ts'

export const versionLimits = {
  defaultKeep: 5,
  keep: 100,
  /** The value of `keep` that stands for `all`. A name with this many versions takes no further one. */
  all: 1000,
  /** How long a dropped version can be restored. */
  droppedMs: 30 * 24 * 3_600_000,
  /** How many dropped versions a name remembers. */
  dropped: 1000
} as const

/**
 * Parses how many versions a name keeps.
 *
 * @param what - names the parameter or option in the error message
 * @throws {BadRequestError}
 */
export function parseKeep(text: string, what = 'parameter keep'): number {
  if (text === 'all') return versionLimits.all
  if (/^\d+$/.test(text) && Number(text) >= 1 && Number(text) <= versionLimits.keep) return Number(text)
  throw new BadRequestError(`${what} must be from 1 to ${versionLimits.keep}, or all, not ${text.slice(0, 40)}`)
}

const version = {
  /** The version number, starting at 1. */
  number: s.integer,
  cid: s.cid,
  publishedAtMs: s.named('published_at', s.time),
  /** Who published this version. */
  by: s.text
}

const nameVersion = {
  ...version,
  /** Whether the name currently points to this version. */
  isCurrent: s.named('current', s.boolean),
  /** True if the version stays because it was restored or pinned, although it is not among the newest `keep`. */
  isPinned: s.omissible(s.named('pinned', s.omitEmpty(s.boolean)))
}
export interface NameVersion extends s.Shape<typeof nameVersion> {}
const nameVersionCodec: Codec<NameVersion> = s.object('versions', nameVersion)

const droppedVersion = {
  ...version,
  /** Until when a rollback can restore this version, unless its space is needed earlier. */
  keptUntilMs: s.named('kept_until', s.time)
}
export interface DroppedVersion extends s.Shape<typeof droppedVersion> {}
const droppedVersionCodec: Codec<DroppedVersion> = s.object('versions', droppedVersion)

const nameVersions = {
  name: s.text,
  /** The IPNS name, as it is written after `/ipns/`. */
  key: s.text,
  /** How many versions stay pinned. `versionLimits.all` stands for all of them. */
  keep: s.integer,
  /** The versions of the name, newest first. */
  versions: s.list(nameVersionCodec),
  /** The versions that newer ones have displaced, and that can still be restored, newest first. */
  dropped: s.list(droppedVersionCodec),
  /** Content that is pinned for this name but has not been published yet. */
  pending: s.list(s.object('versions', { cid: s.cid, sinceMs: s.named('since', s.time) }))
}
export interface NameVersions extends s.Shape<typeof nameVersions> {}
export const nameVersionsCodec: Codec<NameVersions> = s.object('versions', nameVersions)

const follow = {
  /** The followed path, which begins with `/ipns/`. */
  path: s.text,
  /** The CID that is currently pinned for the path. */
  cid: s.cid,
  sinceMs: s.named('since', s.time),
  /** The CID that will replace `cid` as soon as it has its copies. Undefined if no update is in progress. */
  next: s.omissible(s.unlessBlank(s.cid)),
  /** Why the pin may be out of date. Empty if the last check has succeeded. */
  error: s.omitEmpty(s.text)
}
export interface Follow extends s.Shape<typeof follow> {}
export const followCodec: Codec<Follow> = s.object('follow', follow)

export interface PublishVersionQuery {
  /** How many versions remain pinned. 0 keeps the name's previous setting. */
  readonly keep: number
  /** The pin options to use if the content is not pinned yet. */
  readonly pin: PinOptions
}

export const publishVersionQuery: QueryCodec<PublishVersionQuery> = {
  read(query) {
    const keep = textParameter(query, 'keep')
    return { keep: keep === '' ? 0 : parseKeep(keep), pin: readPinOptions(query) }
  },
  write({ keep, pin }) {
    const query = writePinOptions(pin)
    if (keep !== 0) query.set('keep', keep === versionLimits.all ? 'all' : String(keep))
    return query
  }
}

export interface RollBackQuery {
  /** The number of the version to roll back to. 0 selects the version before the current one. */
  readonly to: number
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
