/** The removed pins of `/trash` as JSON, and the query that selects some of them. */

import { BadRequestError } from './errors.ts'
import { parseCid } from './identifiers.ts'
import type { Codec } from './json.ts'
import { pinCodec } from './pin-codec.ts'
import { booleanParameter, listParameter, parseParameter, type QueryCodec, textParameter } from './query.ts'
import * as s from './shape.ts'
import { formatTime, parseTime } from './times.ts'
import type { CidString } from './types.ts'

const removedPin = {
  /** As it was when it was removed. */
  pin: pinCodec,
  removedAtMs: s.named('removed_at', s.time),
  /** A user, `token <name>`, a datacenter or an address. The cluster itself is `expiry`, `mirror` or `state import`. */
  by: s.text,
  /** The peers keep the content until then. Undefined without `cluster.keep_removed`. */
  keptUntilMs: s.named('kept_until', s.orUndefined(s.timeOrNever))
}
/** A pin in the trash. */
export interface RemovedPin extends s.Shape<typeof removedPin> {}
export const removedPinCodec: Codec<RemovedPin> = s.object('removed pin', removedPin)

/** `present`: a peer has all blocks. `collected`: no peer has all of them. `unknown`: a holder did not answer, or not in time. */
export const contentStates = ['present', 'collected', 'unknown'] as const
export type ContentState = (typeof contentStates)[number]

const trashOutcome = {
  cid: s.cid,
  name: s.text,
  content: s.oneOf<ContentState>(contentStates, 'unknown'),
  /** The pin came back without its expiry, because that had passed. */
  hadExpired: s.boolean,
  /** Why the pin was not restored; empty if it was. */
  error: s.omitEmpty(s.text)
}
/** The result of restoring one pin. */
export interface TrashOutcome extends s.Shape<typeof trashOutcome> {}
export const trashOutcomeCodec: Codec<TrashOutcome> = s.object('restored pin', trashOutcome)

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
      by: textParameter(query, 'by') || undefined,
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
