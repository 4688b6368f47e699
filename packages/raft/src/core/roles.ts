/** How a node becomes a follower, from every role and for every reason. `election.ts` and `becomeLeader` in `leading.ts` handle the other transitions. */

import { measureHeartbeats, noteLeader, silenceMs } from './pace.ts'
import { dropLeaderReads } from './reads.ts'
import type { CoreState } from './state.ts'
import type { NodeId, Term } from './types.ts'

/**
 * Becomes a follower in `term`. A higher term begins without a vote; within the same term the vote stays. The election timer restarts only if the
 * caller does so, after it heard a leader or granted a vote.
 *
 * @param leader - the leader of the term, if it is known
 */
export function becomeFollower(s: CoreState, term: Term, leader: NodeId | undefined): void {
  const wasLeading = s.leading
  if (term > s.term) s.setHardState(term, undefined)
  s.role = 'follower'
  if (leader !== undefined) s.leaderContactMs = s.nowMs
  s.leader = leader
  s.votes.clear()
  if (wasLeading !== undefined) {
    s.leading = undefined
    s.leaderContactMs = Number.NEGATIVE_INFINITY
    s.resetElectionDeadline()
    dropLeaderReads(s, wasLeading)
  }
}

/** A message of this term's leader arrived: restarts the election timer. */
export function heardLeader(s: CoreState, leader: NodeId): void {
  if (s.role !== 'follower' || s.leader !== leader) becomeFollower(s, s.term, leader)
  // A gap counts only if it was shorter than the timeout, so a partition does not slow down the next election.
  else if (s.nowMs - s.leaderContactMs < silenceMs(s)) measureHeartbeats(s, s.leaderContactMs)
  noteLeader(s)
  s.leaderContactMs = s.nowMs
  s.earlyCampaigns = 0
  s.resetElectionDeadline()
}
