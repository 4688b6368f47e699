/**
 * Decides which server gets or loses its vote next. The leader asks several times a second (`membership.ts`).
 *
 * - A learner gets a vote once it has caught up and stayed so for some seconds. A server that fails again soon would only endanger the majority.
 * - Fewer than three voters tolerate no failure, so there the learner does not wait. Nor does it if it is the return of a voter under a new name.
 * - A voter that has been silent for a minute becomes a learner if one more server may fail then: when a new server has taken its place. It gets its vote
 *   back once it is stable again.
 */

import { type CoreStatus, type NodeId, type PeerStatus, peerOf } from '@quorate/raft'

const STABLE_MS = 5_000
const DEAD_MS = 60_000
/** With fewer voters, one failure stops all writes. */
const TOLERANT_VOTERS = 3
/** A learner has caught up when fewer entries than this are missing. Voters lag as much. */
const MAX_LAG_ENTRIES = 1_000
/** A server without contact for this time is silent. */
export const MAX_SILENCE_MS = 1_000

export type VoteChange =
  | { readonly type: 'promote'; readonly learner: NodeId }
  | { readonly type: 'demote'; readonly voter: NodeId }

type Status = Pick<CoreStatus, 'role' | 'config' | 'peers' | 'lastIndex'>

export class VoterChoice {
  /** Since when each learner has caught up, and each voter has been silent, as this leader knows it. */
  readonly #stableSinceMs = new Map<NodeId, number>()
  readonly #silentSinceMs = new Map<NodeId, number>()

  /** @param nowMs - on a clock that never goes back. @returns what to change now */
  next({ role, config, peers, lastIndex }: Status, nowMs: number): VoteChange | undefined {
    const { voters, learners } = config
    const isLeader = role === 'leader'
    // `peers` also lists removed peers until they have received the change.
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
    // An even number of voters tolerates no more failures than one voter less.
    const isSpare = voters.length > TOLERANT_VOTERS && voters.length % 2 === 0
    const hasQuorum = voters.length - silent.length > voters.length / 2
    const dead = silent.find(({ id }) => nowMs - (this.#silentSinceMs.get(id) ?? nowMs) >= DEAD_MS)
    return isSpare && hasQuorum && dead !== undefined ? { type: 'demote', voter: dead.id } : undefined
  }
}

export const hasCaughtUp = ({ state, matchIndex, lastContactAgoMs }: PeerStatus, lastIndex: number): boolean =>
  state === 'replicate' && lastIndex - matchIndex < MAX_LAG_ENTRIES && lastContactAgoMs < MAX_SILENCE_MS

/** Keeps since when these nodes are in this state, and forgets the others. */
function note(sinceMs: Map<NodeId, number>, nodes: readonly PeerStatus[], nowMs: number): void {
  const ids = new Set(nodes.map(({ id }) => id))
  for (const id of sinceMs.keys()) if (!ids.has(id)) sinceMs.delete(id)
  for (const id of ids) if (!sinceMs.has(id)) sinceMs.set(id, nowMs)
}
