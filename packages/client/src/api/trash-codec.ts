/** The JSON formats of the `/trash` routes, and the query that selects removed pins. */

import type { Codec } from './json.ts'
import { pinCodec } from './pin-codec.ts'
import type { QueryCodec } from './query.ts'
import { queryCids, queryFlag, queryOf, queryOptional } from './routes/query-of.ts'
import * as s from './shape.ts'
import { formatTime, parseTime } from './times.ts'
import type { CidString } from './types.ts'

const removedPin = {
  /** The pin as it was at the time of its removal. */
  pin: pinCodec,
  removedAtMs: s.named('removed_at', s.time),
  /**
   * Who removed the pin: a user name, `token <name>`, a datacenter, or a network address. If the cluster itself removed
   * it, this is `expiry`, `mirror` or `state import`.
   */
  by: s.text,
  /** The time until which the peers keep the content. Undefined if `cluster.keep_removed` is not set. */
  keptUntilMs: s.named('kept_until', s.orUndefined(s.timeOrNever))
}
/** A pin in the trash. */
export interface RemovedPin extends s.Shape<typeof removedPin> {}
export const removedPinCodec: Codec<RemovedPin> = s.object('removed pin', removedPin)

/**
 * Whether the content of a restored pin still exists:
 *
 * - `present`: at least one peer has all blocks.
 * - `collected`: no peer has all blocks.
 * - `unknown`: a holder did not respond in time.
 */
export const contentStates = ['present', 'collected', 'unknown'] as const
export type ContentState = (typeof contentStates)[number]

const trashOutcome = {
  cid: s.cid,
  name: s.text,
  content: s.oneOf<ContentState>(contentStates, 'unknown'),
  /** True if the pin's expiry time had passed, so the pin was restored without an expiry. */
  hadExpired: s.boolean,
  /** Why the pin was not restored; empty if it was. */
  error: s.omitEmpty(s.text)
}
/** The result of restoring one pin. */
export interface TrashOutcome extends s.Shape<typeof trashOutcome> {}
export const trashOutcomeCodec: Codec<TrashOutcome> = s.object('restored pin', trashOutcome)

/** Selects the removed pins that meet all conditions. */
export interface TrashSelection {
  /** The CIDs to select, at most {@link maxTrashCids}. An empty list matches every CID. */
  readonly cids: readonly CidString[]
  /** Selects the pins that were removed at or after this time. */
  readonly sinceMs?: number | undefined
  /** Selects the pins whose `by` in {@link RemovedPin} equals this text exactly. */
  readonly by?: string | undefined
  /**
   * Must be set to restore or purge without any other condition. This prevents a forgotten parameter from selecting
   * everything.
   */
  readonly all?: boolean | undefined
}

/** Maximum number of CIDs in one selection, so that they fit into the URL of a request. */
export const maxTrashCids = 100

export const trashQuery: QueryCodec<TrashSelection> = queryOf<TrashSelection>({
  cids: queryCids(maxTrashCids),
  sinceMs: queryOptional('since', (text) => Math.max(0, parseTime(text) ?? 0), formatTime),
  by: queryOptional('by', String),
  all: { ...queryFlag('all'), write: (all) => (all === true ? 'true' : undefined) }
})
