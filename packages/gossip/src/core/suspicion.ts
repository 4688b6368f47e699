/**
 * Computes the suspicion timeout, which is the time that an accused member has to refute the accusation. As in
 * Lifeguard (Dadgar and others, 2018), the timeout is long at first, because a single accuser may have a problem of its
 * own. It shrinks with each further member that cannot reach the accused member.
 */

import type { GossipOptions } from './options.ts'
import type { Accusation, Forced } from './types.ts'

/** The number of accusers at which the suspicion timeout reaches its minimum. Further accusers are not recorded. */
export const MAX_ACCUSERS = 3

/**
 * The values of `Forced`, ordered from the weakest to the strongest. When accusations are merged, the stronger value
 * wins.
 */
export const FORCED: readonly Forced[] = [false, 'left', 'pruned']

/**
 * Returns the suspicion timeout for an accusation. With the default options in a large group, it is 4.8 s with one
 * accuser, about 2.8 s with two, and 1.6 s with three.
 *
 * @param others - the number of live members other than the accused member, including this node
 */
export function suspicionTimeoutMs(accusation: Accusation, others: number, options: GossipOptions): number {
  const shortest = accusation.closed ? options.closedSuspicionMs : options.suspicionMs
  const longest = shortest * options.suspicionFactor
  const wanted = Math.min(MAX_ACCUSERS, Math.max(1, others))
  const accusers = Math.min(accusation.accusers.length, wanted)
  if (wanted === 1) return shortest
  return longest - ((longest - shortest) * Math.log(accusers)) / Math.log(wanted)
}

/**
 * Merges two accusations against the same incarnation of a member. Returns the object `known` itself if `other` adds
 * nothing to it.
 */
export function mergeAccusations(known: Accusation | undefined, other: Accusation): Accusation {
  if (known === undefined) return other
  const accusers = [...new Set([...known.accusers, ...other.accusers])].slice(0, MAX_ACCUSERS)
  const closed = known.closed || other.closed
  const forced = FORCED[Math.max(FORCED.indexOf(known.forced), FORCED.indexOf(other.forced))]!
  if (accusers.length === known.accusers.length && closed === known.closed && forced === known.forced) return known
  return { ...known, accusers, closed, forced }
}
