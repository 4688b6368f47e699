/** The removed pins of `/trash` as JSON, and the query that selects some of them. */

import { BadRequestError } from './errors.ts'
import { parseCid } from './identifiers.ts'
import { type Codec, omitEmpty, readBoolean, readObject, readOptional, readRequired, readString } from './json.ts'
import { pinCodec } from './pin-codec.ts'
import { booleanParameter, listParameter, parseParameter, type QueryCodec, textParameter } from './query.ts'
import { formatTime, parseTime } from './times.ts'
import type { CidString, Pin } from './types.ts'

/** A pin in the trash. */
export interface RemovedPin {
  /** As it was when it was removed. */
  readonly pin: Pin
  readonly removedAtMs: number
  /** A user, `token <name>`, a datacenter or an address. The cluster itself is `expiry`, `mirror` or `state import`. */
  readonly by: string
  /** The peers keep the content until then. Undefined without `cluster.keep_removed`. */
  readonly keptUntilMs: number | undefined
}

/** `present`: a peer has all blocks. `collected`: no peer has all of them. `unknown`: a holder did not answer, or not in time. */
export const contentStates = ['present', 'collected', 'unknown'] as const
export type ContentState = (typeof contentStates)[number]

/** The result of restoring one pin. */
export interface TrashOutcome {
  readonly cid: CidString
  readonly name: string
  readonly content: ContentState
  /** The pin came back without its expiry, because that had passed. */
  readonly hadExpired: boolean
  /** Why the pin was not restored; empty if it was. */
  readonly error: string
}

/** Selects the removed pins that meet all conditions. */
export interface TrashSelection {
  /** At most {@link maxTrashCids}. Empty: any. */
  readonly cids: readonly CidString[]
  /** Removed at this time, or later. */
  readonly sinceMs?: number | undefined
  /** Exactly as in {@link RemovedPin}. */
  readonly by?: string | undefined
  /** A restore or purge without a condition needs this, so that a missing parameter does not select everything. */
  readonly all?: boolean | undefined
}

/** They fit into the address of a request. */
export const maxTrashCids = 100

export const trashQuery: QueryCodec<TrashSelection> = {
  read: (query) => {
    const cids = listParameter(query, 'cids', 'error decoding Cid', parseCid)
    if (cids.length > maxTrashCids)
      throw new BadRequestError(`parameter cids invalid: it has ${cids.length} CIDs, and ${maxTrashCids} are allowed`)
    const since = textParameter(query, 'since')
    return {
      cids,
      sinceMs: since === '' ? undefined : Math.max(0, parseParameter(since, 'parameter since invalid', parseTime) ?? 0),
      by: omitEmpty(textParameter(query, 'by')),
      all: booleanParameter(query, 'all', false)
    }
  },
  write: ({ cids, sinceMs, by, all }) =>
    new URLSearchParams({
      ...(cids.length > 0 && { cids: cids.join(',') }),
      ...(sinceMs !== undefined && { since: formatTime(sinceMs) }),
      ...(by !== undefined && { by }),
      ...(all === true && { all: 'true' })
    })
}

export const removedPinCodec: Codec<RemovedPin> = {
  encode: ({ pin, removedAtMs, by, keptUntilMs }) => ({
    pin: pinCodec.encode(pin),
    removed_at: formatTime(removedAtMs),
    by,
    kept_until: keptUntilMs === undefined ? undefined : formatTime(keptUntilMs)
  }),
  decode: (value) => {
    const at = 'removed pin'
    const json = readObject(value, at)
    return {
      pin: pinCodec.decode(json.pin),
      removedAtMs: readOptional(json, 'removed_at', at, parseTime) ?? 0,
      by: readString(json, 'by', at),
      keptUntilMs: readOptional(json, 'kept_until', at, parseTime)
    }
  }
}

export const trashOutcomeCodec: Codec<TrashOutcome> = {
  encode: ({ cid, name, content, hadExpired, error }) => ({
    cid,
    name,
    content,
    had_expired: hadExpired,
    error: omitEmpty(error)
  }),
  decode: (value) => {
    const at = 'restored pin'
    const json = readObject(value, at)
    return {
      cid: readRequired(json, 'cid', at, parseCid),
      name: readString(json, 'name', at),
      content: contentStates.find((state) => state === json.content) ?? 'unknown',
      hadExpired: readBoolean(json, 'had_expired', at),
      error: readString(json, 'error', at)
    }
  }
}
