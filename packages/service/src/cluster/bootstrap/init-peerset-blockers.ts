/**
 * Decides from the responses of other peers whether this peer may start a new cluster. `init-peerset.ts` collects the
 * responses.
 *
 * A majority of the peers in `init_peerset` may start a cluster if they all have the same list. The responses of a
 * minority do not matter, because the result must not depend on which peer responds first. The minority cannot start a
 * cluster, and gets an error that shows how the lists differ. If two lists differ so much that each could have a
 * majority, both sides refuse to start.
 */

import { clusterIdOfPeerset } from '../../node/data-folder/group-file.ts'
import { hasQuorum } from '../consensus/quorum-report.ts'
import { nameOfPeer } from '../peer-names.ts'
import type { RpcResponse, rpcMethods } from '../rpc/methods.ts'
import { firstConfig } from './context.ts'

/**
 * The response of another peer. A peer that is also starting sends its list of first members, and a running peer
 * describes its cluster.
 */
export type Answer =
  | { readonly type: 'starting'; readonly voters: readonly string[] }
  | ({ readonly type: 'cluster' } & RpcResponse<typeof rpcMethods.cluster.membership>)

export type Verdict =
  | { readonly type: 'agrees' }
  /** This peer was an active member of the cluster but has lost its data, so it must rejoin that cluster. */
  | { readonly type: 'returns'; readonly clusterId: string }
  /**
   * The other peer is in a cluster that has a leader. `counted` means that this peer is a member of that cluster,
   * although its own `init_peerset` is different.
   */
  | {
      readonly type: 'running'
      readonly clusterId: string
      readonly counted: boolean
      readonly voters: readonly string[]
    }
  /**
   * The other peer has a different list of first members. If `started` is true, it is already in a different cluster,
   * which currently has no leader.
   */
  | { readonly type: 'differs'; readonly started: boolean; readonly voters: readonly string[] }

/** A peer whose response prevents this peer from starting a cluster. */
export interface Blocker {
  readonly peer: string
  readonly verdict: Exclude<Verdict, { type: 'agrees' }>
}

/**
 * Describes the peer that wants to start a cluster. `voters` is its list of first members. `hasData` is true if an
 * earlier start already created data for that cluster but never wrote a log entry.
 */
export interface Candidate {
  readonly voters: readonly string[]
  readonly hasData: boolean
}

/** Classifies the response of another peer by comparing it with this peer's own list. */
export function judge(answer: Answer, { voters, hasData }: Candidate): Verdict {
  const clusterId = clusterIdOfPeerset(voters)
  if (answer.type === 'starting') {
    return clusterIdOfPeerset(answer.voters) === clusterId
      ? { type: 'agrees' }
      : { type: 'differs', started: false, voters: answer.voters }
  }
  const isSame = answer.clusterId === clusterId
  if (isSame && hasData) return { type: 'agrees' }
  // This response is trusted from any peer, even without a leader, because rejoining as a learner is safe whether or
  // not it is true.
  if (answer.member && answer.tookPart && !hasData) return { type: 'returns', clusterId: answer.clusterId }
  if (isSame && answer.member) return { type: 'agrees' }
  const members = answer.peers.map(({ id }) => id)
  // A client never reports the asking peer as a member, but it does list the servers, so that list is compared instead.
  if (isSame && !answer.confirmed && voters.every((id) => members.includes(id))) return { type: 'agrees' }
  return answer.confirmed
    ? { type: 'running', clusterId: answer.clusterId, counted: answer.member, voters: members }
    : { type: 'differs', started: true, voters: members }
}

/**
 * Returns the most important response that prevents a new cluster.
 *
 * @param voters - this peer's own list of first members
 * @param agreeing - this peer and the peers that have the same list
 * @returns undefined if nothing prevents the start. The peer may still have to wait for more responses
 */
export function findBlocker(
  verdicts: ReadonlyMap<string, Verdict>,
  voters: readonly string[],
  agreeing: ReadonlySet<string>
): Blocker | undefined {
  const blockers = [...verdicts].flatMap(([peer, verdict]) => (verdict.type === 'agrees' ? [] : [{ peer, verdict }]))
  const find = (test: (verdict: Verdict) => boolean) => blockers.find(({ verdict }) => test(verdict))
  const differing = blockers.filter(({ verdict }) => verdict.type === 'differs').map(({ peer }) => peer)
  const isHopeless =
    voters.length === 1 || !hasMajority(voters, new Set(voters.filter((id) => !differing.includes(id))))
  return (
    find(({ type }) => type === 'returns') ??
    find(({ type }) => type === 'running') ??
    find((verdict) => verdict.type === 'differs' && (isHopeless || mayStartBeside(verdict, agreeing)))
  )
}

/**
 * Returns whether a different list could lead to a second cluster. That is the case if its cluster has already started,
 * or if it has a majority without the peers that agree with this peer. A list of one peer is harmless, because a single
 * peer does not start a cluster while it knows of other peers.
 */
function mayStartBeside(
  { started, voters }: Extract<Verdict, { type: 'differs' }>,
  agreeing: ReadonlySet<string>
): boolean {
  return started || (voters.length > 1 && hasMajority(voters, new Set(voters.filter((id) => !agreeing.has(id)))))
}

export const hasMajority = (voters: readonly string[], present: ReadonlySet<string>): boolean =>
  hasQuorum(firstConfig(voters), present)

/**
 * Explains a blocker to the operator of this peer.
 *
 * @param address - the address of the blocking peer
 */
export function describeBlocker({ peer, verdict }: Blocker, voters: readonly string[], address: string): string {
  switch (verdict.type) {
    case 'returns':
      return `according to peer ${nameOfPeer(peer)}, this peer is a member of cluster ${verdict.clusterId}, but its consensus data is missing`
    case 'running':
      return (
        `no new cluster was started, because peer ${nameOfPeer(peer)} is already in cluster ${verdict.clusterId}. ` +
        (verdict.counted ? `${describeDifference(peer, voters, verdict.voters)} ` : '') +
        `To join that cluster, start this peer with --bootstrap ${address}`
      )
    case 'differs':
      return (
        `no new cluster was started. ${describeDifference(peer, voters, verdict.voters)} Set the same list on all peers and start them again. ` +
        `If that peer is already in a cluster, join it with --bootstrap ${address}`
      )
  }
}

export function describeDifference(peer: string, here: readonly string[], there: readonly string[]): string {
  const missing = (from: readonly string[], list: readonly string[]): string =>
    from.filter((id) => !list.includes(id)).join(', ') || 'none'
  return `The init_peerset of this peer differs from that of peer ${nameOfPeer(peer)}. Missing here: ${missing(there, here)}. Missing there: ${missing(here, there)}.`
}
