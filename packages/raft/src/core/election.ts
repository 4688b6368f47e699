/**
 * Elections (paper §5.2, §5.4.1; dissertation §9.6): pre-vote, vote, and when a node refuses to vote.
 *
 * A node first asks the others whether they would vote for it (pre-vote), which changes no state. Only if a majority agrees does it raise its term
 * and ask for votes. Nodes that hear a leader refuse both (dissertation §4.2.3), so a partitioned or removed node cannot depose a working leader. An
 * election that the leader itself requested skips both steps.
 */

import { jitterShare } from './campaign-delay.ts'
import { becomeLeader } from './leading.ts'
import { isVoter, membersOf } from './members.ts'
import type { PreVoteRequest, PreVoteResponse, VoteRequest, VoteResponse } from './messages.ts'
import { STREAM_LOSS_RETRIES, STREAM_LOSS_WAIT_MS } from './options.ts'
import { adapts, noteVote, noteVoteAnswered, noteVoteSent, silenceMs, timeoutMs } from './pace.ts'
import { tallyVotes } from './quorum.ts'
import { becomeFollower } from './roles.ts'
import type { CoreState } from './state.ts'
import type { NodeId } from './types.ts'

/**
 * Whether this node may campaign.
 *
 * A voter may campaign if any configuration that may be the committed one contains it. That is every configuration from the commit index on, because
 * a restarted node knows only a lower bound of the commit index. So a voter that only an uncommitted entry removes may still campaign: it may have
 * the newest log and be the only node that can finish the change. Its own vote does not count then, because `quorum.ts` counts members only.
 *
 * These nodes never campaign: a learner; a node with an empty configuration; a node whose log is about to be replaced by a snapshot; a node whose
 * disk hangs, unless it is the only voter, because then no other node can lead.
 */
function mayCampaign(s: CoreState): boolean {
  if (s.installing !== undefined) return false
  if (s.diskStalled && !s.isOnlyVoter) return false
  const { log } = s
  if (log.config.config.voters.length === 0) return false
  let placed = log.config
  while (!isVoter(placed.config, s.id)) {
    if (placed.index <= log.commitIndex) return false
    placed = log.configAt(placed.index - 1)
  }
  return true
}

/** Campaigns if the leader was silent for too long, and restarts the timer. Called by each tick. */
export function tickElection(s: CoreState): void {
  // The deadline can only be prolonged, so this check settles almost every tick.
  if (s.nowMs < (s.electionDeadlineMs ?? Number.POSITIVE_INFINITY) || s.nowMs < s.campaignMs) return
  // The only voter waits only for its own disk. Asking again would restart that wait.
  if (s.isOnlyVoter && s.role === 'candidate') return
  if (!mayCampaign(s)) s.resetElectionDeadline()
  else startPreVote(s)
}

/** Asks all voters whether they would vote for this node in the next term. */
function startPreVote(s: CoreState): void {
  s.role = 'pre-candidate'
  s.leader = undefined
  waitForVotes(s)
  s.votes.clear()
  s.votes.set(s.id, true)
  const { lastIndex, lastTerm } = s.log
  for (const to of electors(s)) s.send(to, { type: 'pre-vote-request', term: s.term + 1, lastIndex, lastTerm })
  countVotes(s)
}

/** Begins a term as a candidate. The requests are sent, and the node's own vote counts, once term and vote are durable. */
function startElection(s: CoreState, transfer: boolean): void {
  s.setHardState(s.term + 1, s.id)
  noteVote(s)
  s.role = 'candidate'
  s.leader = undefined
  waitForVotes(s)
  s.votes.clear()
  const { lastIndex, lastTerm } = s.log
  for (const to of electors(s)) s.send(to, { type: 'vote-request', term: s.term, lastIndex, lastTerm, transfer })
  countOwnVote(s)
}

/**
 * Sets when this node asks for votes again: after an election timeout or more. The first few tries after the stream to the leader broke wait at most
 * a third of that. In a group of three both followers may ask at once, or one of them before the other has noticed the loss.
 */
function waitForVotes(s: CoreState): void {
  s.resetElectionDeadline()
  if (s.earlyCampaigns === 0 || s.isOnlyVoter) return
  s.earlyCampaigns--
  const { electionTimeoutMs } = s.options
  const soon = s.nowMs + s.prng.between(Math.floor(electionTimeoutMs / 6), Math.floor(electionTimeoutMs / 3))
  s.electionDeadlineMs = Math.min(s.electionDeadlineMs ?? soon, soon)
}

function electors(s: CoreState): NodeId[] {
  const { config } = s.log.config
  return membersOf(config).filter((id) => id !== s.id && isVoter(config, id))
}

/** Counts this candidate's vote for itself once it is on disk. Called whenever data became durable. */
export function countOwnVote(s: CoreState): void {
  noteVoteSent(s)
  if (s.role !== 'candidate' || s.votes.has(s.id) || !s.ownVoteDurable) return
  s.votes.set(s.id, true)
  countVotes(s)
}

function countVotes(s: CoreState): void {
  const tally = tallyVotes(s.log.config.config, s.votes)
  if (tally === 'lost') becomeFollower(s, s.term, undefined)
  else if (tally === 'won' && s.role === 'pre-candidate') startElection(s, false)
  else if (tally === 'won' && s.role === 'candidate') becomeLeader(s)
}

/**
 * Whether this node hears a leader, and therefore refuses to replace it (leader stickiness). A candidate that was the leader itself is not refused,
 * because it has stepped down.
 */
export function isSticky(s: CoreState, candidate: NodeId): boolean {
  if (s.leading !== undefined) return true
  if (s.leader === undefined || s.leader === candidate) return false
  return s.nowMs - s.leaderContactMs < silenceMs(s)
}

/** Answers a pre-vote, which stores nothing. A refusal contains this node's term, so that a sender that is behind learns it. */
export function onPreVoteRequest(s: CoreState, from: NodeId, message: PreVoteRequest): void {
  const isOpen = message.term > s.term && !isSticky(s, from) && !passesOver(s, from)
  const granted = isOpen && s.log.isUpToDate(message.lastIndex, message.lastTerm)
  s.send(from, { type: 'pre-vote-response', term: granted ? message.term : s.term, granted })
  if (granted) giveWay(s, from)
}

/**
 * Whether this node refuses a candidate that has just stepped down as leader, or has given up an election in which it had this node's vote. A node
 * with fixed timeouts does that again and again on slow machines, and always asks before the others. So it must wait until this node has had time
 * for a campaign of its own. That happens once in a term, because the candidate may be the only node that can win.
 */
function passesOver(s: CoreState, candidate: NodeId): boolean {
  const { pace } = s
  const hasGivenUp = s.leader === candidate || (pace.votes > 0 && s.votedFor === candidate)
  if (hasGivenUp && adapts(s.options) && pace.passedOver?.term !== s.term && isVoter(s.log.config.config, s.id)) {
    if (s.leader === candidate) onLeaderStreamLost(s)
    pace.passedOver = { candidate, term: s.term, untilMs: s.nowMs + 2 * silenceMs(s) + 3 * timeoutMs(s) }
  }
  return pace.passedOver?.candidate === candidate && s.nowMs < pace.passedOver.untilMs
}

/**
 * Lets a node that has got this node's pre-vote finish its election, which avoids a split vote. If both ask at the same moment, the one with the
 * greater ID withdraws. That happens once in a term, because the other node may be unable to win.
 */
function giveWay(s: CoreState, candidate: NodeId): void {
  const { pace } = s
  if (!adapts(s.options) || pace.gaveWayIn === s.term || (s.role === 'pre-candidate' && s.id < candidate)) return
  if (s.role === 'pre-candidate') becomeFollower(s, s.term, undefined)
  pace.gaveWayIn = s.term
  pace.holdUntilMs = Math.max(pace.holdUntilMs, s.nowMs + silenceMs(s))
}

export function onPreVoteResponse(s: CoreState, from: NodeId, message: PreVoteResponse): void {
  if (s.role !== 'pre-candidate') return
  if (message.granted && message.term !== s.term + 1) return
  s.votes.set(from, message.granted)
  countVotes(s)
}

/**
 * Answers a vote request of this node's own term (`raft.ts` has raised the term already). A node votes once in a term, and only for a candidate
 * whose log is at least as complete as its own. This also holds if the same candidate asks again. The answer is sent when the vote is on disk.
 * Learners vote too, because the candidate may know a newer configuration.
 */
export function onVoteRequest(s: CoreState, from: NodeId, message: VoteRequest): void {
  const free = s.votedFor === from || (s.votedFor === undefined && s.leader === undefined)
  const granted = free && s.log.isUpToDate(message.lastIndex, message.lastTerm)
  if (granted) {
    if (s.votedFor === undefined) {
      s.setHardState(s.term, from)
      noteVote(s)
    }
    s.earlyCampaigns = 0
    s.resetElectionDeadline()
  }
  s.send(from, { type: 'vote-response', term: s.term, granted })
}

export function onVoteResponse(s: CoreState, from: NodeId, message: VoteResponse): void {
  noteVoteAnswered(s)
  if (s.role !== 'candidate') return
  s.votes.set(from, message.granted)
  countVotes(s)
}

/** The leader asked this node to take over: campaigns at once, without a pre-vote (dissertation §3.10). */
export function onTimeoutNow(s: CoreState, from: NodeId): void {
  if (s.leader !== from || s.role !== 'follower' || !mayCampaign(s)) return
  startElection(s, true)
}

/**
 * The stream to the leader broke, so the leader may be gone. This node stops protecting it, and asks for pre-votes after a short random wait, unless
 * it hears from the leader before. A wrong guess is harmless, because a pre-vote changes nothing and fails unless a majority misses the leader too.
 * Nodes of low priority wait longer here as well. A learner does not campaign.
 */
export function onLeaderStreamLost(s: CoreState): void {
  if (!mayCampaign(s)) return
  s.leaderContactMs = Number.NEGATIVE_INFINITY
  const { shortest, longest } = STREAM_LOSS_WAIT_MS
  const waitMs = s.prng.between(shortest, shortest + (longest - shortest) * jitterShare(s.options))
  s.earlyCampaigns = STREAM_LOSS_RETRIES
  const soon = s.nowMs + waitMs
  s.electionDeadlineMs = Math.min(s.electionDeadlineMs ?? soon, soon)
  s.stallWaitEndMs = Number.NEGATIVE_INFINITY
}
