/**
 * Fits the timeouts to the disks and links that this node has measured (decision 0087). Timeouts only decide how soon a node acts, so safety does
 * not depend on anything here. Without the option `longestTimeoutMs`, all timeouts keep their configured values.
 *
 * - `timeoutMs` is the election timeout. It must cover an election, in which two nodes write a vote, one after the other.
 * - `silenceMs` is how long a leader, or the quorum of a leader, may be silent. Heartbeats do not wait for a disk, so it depends only on the links.
 */

import type { Prng } from './prng.ts'
import type { CoreOptions, NodeId, Role, Term } from './types.ts'

/** A measurement loses its weight evenly over this time. Milliseconds. */
export const MEMORY_MS = 60_000
const MAX_DOUBLINGS = 6

/** The slowest recent measurement, and when it was taken. */
interface Peak {
  ms: number
  atMs: number
}

export interface Pace {
  /** From the request for a write until it was durable. */
  readonly write: Peak
  /** The round trip to a quorum, or a gap between the messages of the leader. */
  readonly link: Peak
  /** The number of votes that this node has given, also to itself, since it last knew a leader. */
  votes: number
  /** When this node sent its vote requests of the current term; undefined once one was answered. */
  askedMs: number | undefined
  /** This node does not campaign before this time, because the election in which it has voted may still succeed. */
  holdUntilMs: number
  /** The last term in which this node has postponed its campaign for another candidate. */
  gaveWayIn: Term | undefined
  /** A candidate that gave up in this term, and gets no pre-vote for a while. */
  passedOver: { readonly candidate: NodeId; readonly term: Term; readonly untilMs: number } | undefined
  /** The read position whose confirmation a leader is timing. */
  probe: { readonly position: number; readonly atMs: number } | undefined
  /** The end of the last pause of this process. */
  pausedUntilMs: number
}

/** The part of the core's state that this module uses. */
interface Paced {
  readonly pace: Pace
  readonly options: CoreOptions
  readonly prng: Prng
  readonly nowMs: number
  readonly lastTickMs: number | undefined
  readonly role: Role
  readonly isHardStateDurable: boolean
}

export const newPace = (): Pace => ({
  write: { ms: 0, atMs: 0 },
  link: { ms: 0, atMs: 0 },
  votes: 0,
  askedMs: undefined,
  holdUntilMs: Number.NEGATIVE_INFINITY,
  gaveWayIn: undefined,
  passedOver: undefined,
  probe: undefined,
  pausedUntilMs: Number.NEGATIVE_INFINITY
})

export const adapts = (options: CoreOptions): boolean => options.longestTimeoutMs !== undefined

const faded = ({ ms, atMs }: Peak, nowMs: number): number => ms * Math.max(0, 1 - (nowMs - atMs) / MEMORY_MS)

const bounded = ({ electionTimeoutMs, longestTimeoutMs = 0 }: CoreOptions, ms: number): number =>
  Math.max(electionTimeoutMs, Math.min(ms, longestTimeoutMs))

/** The election timeout. It doubles with each election that has failed. Milliseconds. */
export function timeoutMs({ pace, options, nowMs }: Paced): number {
  const measuredMs = bounded(options, 3 * faded(pace.write, nowMs) + 2 * faded(pace.link, nowMs))
  return bounded(options, measuredMs * 2 ** Math.min(Math.max(0, pace.votes - 1), MAX_DOUBLINGS))
}

export function silenceMs({ pace, options, nowMs }: Paced): number {
  return Math.max(options.leaderSilenceMs ?? 0, bounded(options, 3 * faded(pace.link, nowMs)))
}

/** Records a wait that ends now. It says nothing about the disk or the link if this process was paused meanwhile. */
export function measure(s: Paced, what: 'write' | 'link', sinceMs: number): void {
  const { pace, nowMs } = s
  if (sinceMs < pace.pausedUntilMs || nowMs - (s.lastTickMs ?? nowMs) > s.options.electionTimeoutMs / 2) return
  const peak = pace[what]
  if (nowMs - sinceMs <= faded(peak, nowMs)) return
  peak.ms = nowMs - sinceMs
  peak.atMs = nowMs
}

/** Records a wait that includes the pause between two heartbeats, which is up to two intervals on an idle leader. */
export function measureHeartbeats(s: Paced, sinceMs: number): void {
  if (sinceMs >= s.pace.pausedUntilMs) measure(s, 'link', sinceMs + 2 * s.options.heartbeatMs)
}

/** This node has voted. The vote is not sent before it is durable, so the wait for the result cannot begin yet. */
export function noteVote({ pace, options }: Paced): void {
  if (!adapts(options)) return
  pace.votes++
  pace.askedMs = undefined
  pace.holdUntilMs = Number.POSITIVE_INFINITY
}

/** Begins the wait for the result of an election once this node's vote is durable. The round trip may still be unknown, so the wait is long. */
export function noteVoteSent(s: Paced): void {
  const { pace } = s
  if (pace.holdUntilMs !== Number.POSITIVE_INFINITY || !s.isHardStateDurable) return
  if (s.role === 'candidate') pace.askedMs = s.nowMs
  pace.holdUntilMs = s.nowMs + silenceMs(s) + s.prng.between(0, timeoutMs(s))
}

/**
 * An answer to a vote request has arrived, perhaps after the candidate gave up. The first one shows how long the others may take, so a split vote on
 * fast machines is repeated soon.
 */
export function noteVoteAnswered(s: Paced): void {
  const { pace, nowMs } = s
  if (pace.askedMs === undefined) return
  measure(s, 'link', pace.askedMs)
  pace.holdUntilMs = nowMs + s.prng.between(1, 3) * Math.min(nowMs - pace.askedMs, timeoutMs(s) / 2)
  pace.askedMs = undefined
}

/** An election has ended, because this node knows a leader. */
export function noteLeader({ pace }: Paced): void {
  pace.votes = 0
  pace.askedMs = undefined
  pace.holdUntilMs = Number.NEGATIVE_INFINITY
  pace.passedOver = undefined
  pace.probe = undefined
}
