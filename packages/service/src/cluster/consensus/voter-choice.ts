/**
 * Decides which server to promote to a voter or to demote to a learner. The leader calls it at least once a second
 * (`membership.ts`).
 *
 * - A learner is promoted after it has been caught up for `STABLE_MS`. The delay keeps out a server that fails again
 *   soon, which would only endanger the majority.
 * - There is no delay if the cluster has fewer than three voters, because such a cluster tolerates no failure anyway.
 *   There is also none for a voter that rejoins under a new node name.
 * - A voter that has not responded for a minute is demoted if the cluster can then tolerate one more failure. For
 *   example, a dead voter of three is demoted once a fourth server has been promoted. It is promoted again when it is
 *   back and stable.
 */

import { type CoreStatus, type NodeId, type PeerStatus, peerOf } from '@quorate/raft'

const STABLE_MS = 5_000
const DEAD_MS = 60_000
/** The smallest number of voters that tolerates a failure. */
const TOLERANT_VOTERS = 3
/** A learner is caught up if it lags by fewer log entries than this. Healthy voters can lag by as much. */
const MAX_LAG_ENTRIES = 1_000
/** A server from which the leader has heard nothing for this long is considered silent. */
export const MAX_SILENCE_MS = 1_000

export type VoteChange =
  | { readonly type: 'promote'; readonly learner: NodeId }
  | { readonly type: 'demote'; readonly voter: NodeId }

type Status = Pick<CoreStatus, 'role' | 'config' | 'peers' | 'lastIndex'>

export class VoterChoice {
  /**
   * The time since which each learner has been caught up, and (in the second map) each voter has been silent, as
   * observed by this leader.
   */
  readonly #stableSinceMs = new Map<NodeId, number>()
  readonly #silentSinceMs = new Map<NodeId, number>()

  /** @param nowMs - the time on a monotonic clock @returns the change that is due, or undefined if there is none */
  next({ role, config, peers, lastIndex }: Status, nowMs: number): VoteChange | undefined {
    const { voters, learners } = config
    const isLeader = role === 'leader'
    // Filter by the configuration, because `peers` also lists removed peers until they have learned of their removal.
    const caughtUp = peers.filter((peer) => isLeader && learners.includes(peer.id) && hasCaughtUp(peer, lastIndex))
    const silent = peers.filter(
      ({ id, lastContactAgoMs }) => isLeader && voters.includes(id) && lastContactAgoMs > MAX_SILENCE_MS
    )
    note(this.#stableSinceMs, caughtUp, nowMs)
    note(this.#silentSinceMs, silent, nowMs)
    if (!isLeader || config.outgoing.length > 0) return undefined
    const isStable = ({ id }: PeerStatus): boolean => nowMs - (this.#stableSinceMs.get(id) ?? nowMs) >= STABLE_MS
    const returns = ({ id }: PeerStatus): boolean => voters.some((voter) => peerOf(voter) === peerOf(id))
    const learner = caughtUp.find((peer) => voters.length < TOLERANT_VOTERS || returns(peer) || isStable(peer))
    if (learner !== undefined) return { type: 'promote', learner: learner.id }
    // An even number of voters tolerates no more failures than the odd number below it: four voters tolerate one
    // failure, and so do three.
    const isSpare = voters.length > TOLERANT_VOTERS && voters.length % 2 === 0
    const hasQuorum = voters.length - silent.length > voters.length / 2
    const dead = silent.find(({ id }) => nowMs - (this.#silentSinceMs.get(id) ?? nowMs) >= DEAD_MS)
    return isSpare && hasQuorum && dead !== undefined ? { type: 'demote', voter: dead.id } : undefined
  }
}

export const hasCaughtUp = ({ state, matchIndex, lastContactAgoMs }: PeerStatus, lastIndex: number): boolean =>
  state === 'replicate' && lastIndex - matchIndex < MAX_LAG_ENTRIES && lastContactAgoMs < MAX_SILENCE_MS

/** Records `nowMs` for each of `nodes` that is not in `sinceMs` yet, and deletes the entries of all other nodes. */
function note(sinceMs: Map<NodeId, number>, nodes: readonly PeerStatus[], nowMs: number): void {
  const ids = new Set(nodes.map(({ id }) => id))
  for (const id of sinceMs.keys()) if (!ids.has(id)) sinceMs.delete(id)
  for (const id of ids) if (!sinceMs.has(id)) sinceMs.set(id, nowMs)
}
