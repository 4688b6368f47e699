/**
 * The JSON of the Raft state of the cluster: the leader, the voters, and the log position of each peer. IPFS Cluster's API does not have these
 * routes. `peers raft` and `peers transfer` of the command line read it, and `service/src/cluster/consensus/leadership.ts` creates it.
 */

import type { Codec } from './json.ts'
import * as s from './shape.ts'

export const raftRoles = ['leader', 'candidate', 'pre-candidate', 'follower', ''] as const
/** The current Raft role of a peer. Empty if the peer did not answer. */
export type RaftRole = (typeof raftRoles)[number]

export const raftVoices = ['voter', 'learner', 'leaving', ''] as const
/**
 * Whether a peer votes. `leaving`: it is a voter of the configuration that the current change replaces. Empty if it is not a member, or this is
 * unknown.
 */
export type RaftVoice = (typeof raftVoices)[number]

export const raftProgressStates = ['probe', 'replicate', 'snapshot'] as const
/**
 * `probe`: the leader does not know yet up to where the logs agree. `replicate`: the leader sends entries. `snapshot`: the follower fetches a
 * snapshot.
 */
export type RaftProgressState = (typeof raftProgressStates)[number]

const raftFollower = {
  id: s.peerId,
  state: s.oneOf<RaftProgressState>(raftProgressStates),
  /** The last entry that is known to be on the follower's disk. */
  matchIndex: s.integer,
  nextIndex: s.integer,
  /** The number of messages with entries that the follower has not answered yet. */
  inflightMessages: s.integer,
  /** Whole milliseconds since its last answer. Undefined if there was none in this term. */
  lastContactMs: s.orUndefined(s.integer)
}
/** The state of a follower, as its leader knows it. */
export interface RaftFollower extends s.Shape<typeof raftFollower> {}
const followerCodec: Codec<RaftFollower> = s.object('raft.followers', raftFollower)

const raftCommits = {
  count: s.integer,
  /** The sum of the times from the proposal of each change until the peer has applied it. */
  totalMs: { ...s.integer, encode: Math.round }
}
/** Changes that a peer has proposed as the leader, since its start. */
export interface RaftCommits extends s.Shape<typeof raftCommits> {}
const commitsCodec: Codec<RaftCommits> = s.object('raft.commits', raftCommits)

const raftPeer = {
  id: s.peerId,
  peername: s.text,
  /** Not empty if the peer did not answer. Then only `voice` is known, from the peer that handles the request. */
  error: s.text,
  role: s.oneOf<RaftRole>(raftRoles),
  voice: s.oneOf<RaftVoice>(raftVoices),
  term: s.integer,
  /** The leader that this peer knows. */
  leader: s.omitEmpty(s.unlessBlank(s.peerId)),
  /** The log begins after this index. */
  baseIndex: s.integer,
  lastIndex: s.integer,
  /** The last entry on its disk. */
  durableIndex: s.integer,
  commitIndex: s.integer,
  /** The last entry that was applied to its pinset. */
  appliedIndex: s.integer,
  voters: s.strings(s.peerId),
  learners: s.strings(s.peerId),
  /** The voters of the configuration that the current change replaces. */
  outgoing: s.strings(s.peerId),
  /** Empty unless this peer is the leader. */
  followers: s.list(followerCodec),
  /** Further information as text, such as `level: 2`, in order. */
  notes: s.strings(),
  /** Its system time, in milliseconds since 1970. Undefined if the peer did not answer or runs an older version. */
  clockMs: s.optional(s.orUndefined(s.integer)),
  /** Undefined if the peer did not answer or runs an older version. */
  commits: s.optional(s.orUndefined(commitsCodec))
}
/** The Raft state of one peer, as the peer reports it. */
export interface RaftPeer extends s.Shape<typeof raftPeer> {}
export const raftPeerCodec: Codec<RaftPeer> = s.object('raft', raftPeer)

const raftLeader = { leader: s.peerId }
/** The leader after a transfer of leadership. */
export interface RaftLeader extends s.Shape<typeof raftLeader> {}
export const raftLeaderCodec: Codec<RaftLeader> = s.object('transfer', raftLeader)
