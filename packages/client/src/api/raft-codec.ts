/**
 * The JSON formats of the cluster's Raft state: the leader, the voters, and the log position of each peer. IPFS
 * Cluster's API does not have these routes. The commands `peers raft` and `peers transfer` use them.
 */

import type { Codec } from './json.ts'
import * as s from './shape.ts'

export const raftRoles = ['leader', 'candidate', 'pre-candidate', 'follower', ''] as const
/** The current Raft role of a peer. Empty if the peer did not answer. */
export type RaftRole = (typeof raftRoles)[number]

export const raftVoices = ['voter', 'learner', 'leaving', ''] as const
/**
 * Whether a peer votes. `leaving` means that it votes only in the old configuration, which a membership change in
 * progress is replacing. The value is empty if the peer is not a member, or if its role is unknown.
 */
export type RaftVoice = (typeof raftVoices)[number]

export const raftProgressStates = ['probe', 'replicate', 'snapshot'] as const
/**
 * How the leader is replicating to a follower:
 *
 * - `probe`: the leader is finding out up to which entry their logs match.
 * - `replicate`: the leader is sending entries.
 * - `snapshot`: the follower is fetching a snapshot.
 */
export type RaftProgressState = (typeof raftProgressStates)[number]

const raftFollower = {
  id: s.peerId,
  state: s.oneOf<RaftProgressState>(raftProgressStates),
  /** Index of the last entry that is known to be on the follower's disk. */
  matchIndex: s.integer,
  nextIndex: s.integer,
  /** The number of messages with entries that the follower has not answered yet. */
  inflightMessages: s.integer,
  /** Time since the follower's last response, in whole milliseconds. Undefined if it has not responded in this term. */
  lastContactMs: s.orUndefined(s.integer)
}
/** The state of a follower, as its leader knows it. */
export interface RaftFollower extends s.Shape<typeof raftFollower> {}
const followerCodec: Codec<RaftFollower> = s.object('raft.followers', raftFollower)

const raftCommits = {
  count: s.integer,
  /** The total commit latency of these changes, each measured from its proposal until the peer applied it. */
  totalMs: { ...s.integer, encode: Math.round }
}
/** Statistics on the changes that a peer has proposed as the leader since it started. */
export interface RaftCommits extends s.Shape<typeof raftCommits> {}
const commitsCodec: Codec<RaftCommits> = s.object('raft.commits', raftCommits)

const raftPeer = {
  id: s.peerId,
  peername: s.text,
  /**
   * Why the peer did not respond, or empty if it did. If this is set, the only known Raft state is `voice`, which the
   * peer that handles the request fills in.
   */
  error: s.text,
  role: s.oneOf<RaftRole>(raftRoles),
  voice: s.oneOf<RaftVoice>(raftVoices),
  term: s.integer,
  /** The current leader, as far as this peer knows. */
  leader: s.omitEmpty(s.unlessBlank(s.peerId)),
  /** The log begins after this index. */
  baseIndex: s.integer,
  lastIndex: s.integer,
  /** Index of the last entry that is stored on the peer's disk. */
  durableIndex: s.integer,
  commitIndex: s.integer,
  /** Index of the last entry that the peer has applied to its pinset. */
  appliedIndex: s.integer,
  voters: s.strings(s.peerId),
  learners: s.strings(s.peerId),
  /** During a membership change, the voters of the old configuration. */
  outgoing: s.strings(s.peerId),
  /** The replication state of each follower. Empty unless this peer is the leader. */
  followers: s.list(followerCodec),
  /** Additional information as lines of text, such as `health: degraded`. */
  notes: s.strings(),
  /** The committed feature level of the cluster. Undefined if the peer did not respond, or runs 0.26.0. */
  level: s.optional(s.orUndefined(s.integer)),
  /** The highest feature level that the peer's release supports. Undefined if `level` is. */
  supportedLevel: s.optional(s.orUndefined(s.integer)),
  /** The peer's system time, in milliseconds since the Unix epoch. Undefined if the peer did not respond. */
  clockMs: s.optional(s.orUndefined(s.integer)),
  /**
   * For how much running time the removal of content still waits, because the peer's clock has jumped and no other
   * server confirms it. 0 if it does not wait. Undefined if the peer did not respond.
   */
  removalWaitMs: s.optional(s.orUndefined(s.integer)),
  /** During that wait, the time that it would be without the jump. Undefined if the peer has no record of that time. */
  trustedClockMs: s.optional(s.orUndefined(s.integer)),
  /** The peer's commit statistics. Undefined if the peer did not respond. */
  commits: s.optional(s.orUndefined(commitsCodec))
}
/** The Raft state of one peer, as the peer reports it. */
export interface RaftPeer extends s.Shape<typeof raftPeer> {}
export const raftPeerCodec: Codec<RaftPeer> = s.object('raft', raftPeer)

const raftLeader = { leader: s.peerId }
/** The leader after a transfer of leadership. */
export interface RaftLeader extends s.Shape<typeof raftLeader> {}
export const raftLeaderCodec: Codec<RaftLeader> = s.object('transfer', raftLeader)

/**
 * Returns a phrase with the remedy for each server that is missing or too old for `level`.
 *
 * @param servers - the status of all servers, including learners
 */
export function levelBlockers(servers: readonly RaftPeer[], level: number): string[] {
  return servers.flatMap(({ id, peername, error, supportedLevel = 0 }) => {
    const name = peername || id
    if (error !== '') return `${name} does not answer, so start it or remove it`
    return supportedLevel < level ? `${name} runs an older release, so upgrade it` : []
  })
}
