/**
 * Whether the answers of other peers allow this one to start a new cluster. `init-peerset.ts` asks for the answers.
 *
 * A majority of the listed peers may start a cluster if all of that majority have the same list. The answers of a minority do not matter,
 * because the result must not depend on which peer answers first. The minority gets an error that shows the difference, and cannot start a
 * cluster. If two lists differ so much that both could have a majority, both sides refuse to start.
 */

import { clusterIdOfPeerset } from '../../node/data-folder/group-file.ts'
import { hasQuorum } from '../consensus/quorum-report.ts'
import { nameOfPeer } from '../peer-names.ts'
import type { RpcResponse, rpcMethods } from '../rpc/methods.ts'
import { firstConfig } from './context.ts'

/** What a peer answers: its list, if it is starting too, or its cluster. */
export type Answer =
  | { readonly type: 'starting'; readonly voters: readonly string[] }
  | ({ readonly type: 'cluster' } & RpcResponse<typeof rpcMethods.cluster.membership>)

export type Verdict =
  | { readonly type: 'agrees' }
  /** This peer took part in a cluster, and has no data of it: it is to come back there. */
  | { readonly type: 'returns'; readonly clusterId: string }
  /** The other peer is in a cluster that has a leader. `counted`: this peer is among the members there, but by another list. */
  | {
      readonly type: 'running'
      readonly clusterId: string
      readonly counted: boolean
      readonly voters: readonly string[]
    }
  /** The other peer has other first members in mind, or is in a cluster of others (`started`) that has no leader now. */
  | { readonly type: 'differs'; readonly started: boolean; readonly voters: readonly string[] }

/** What keeps this peer from starting a cluster. */
export interface Blocker {
  readonly peer: string
  readonly verdict: Exclude<Verdict, { type: 'agrees' }>
}

/** This peer: its list, and whether it has data of that cluster already, from a start that did not get as far as the first entry. */
export interface Candidate {
  readonly voters: readonly string[]
  readonly hasData: boolean
}

export function judge(answer: Answer, { voters, hasData }: Candidate): Verdict {
  const clusterId = clusterIdOfPeerset(voters)
  if (answer.type === 'starting') {
    return clusterIdOfPeerset(answer.voters) === clusterId
      ? { type: 'agrees' }
      : { type: 'differs', started: false, voters: answer.voters }
  }
  const isSame = answer.clusterId === clusterId
  if (isSame && hasData) return { type: 'agrees' }
  // Believed of any peer, with or without a leader: coming back as a learner is safe whether it is true or not.
  if (answer.member && answer.tookPart && !hasData) return { type: 'returns', clusterId: answer.clusterId }
  if (isSame && answer.member) return { type: 'agrees' }
  const members = answer.peers.map(({ id }) => id)
  // A client of the cluster never calls the asking peer a member, but lists the servers.
  if (isSame && !answer.confirmed && voters.every((id) => members.includes(id))) return { type: 'agrees' }
  return answer.confirmed
    ? { type: 'running', clusterId: answer.clusterId, counted: answer.member, voters: members }
    : { type: 'differs', started: true, voters: members }
}

/**
 * @param voters - this peer's own list
 * @param agreeing - this peer and those that have the same list
 * @returns undefined when this peer may start, or may once more peers have answered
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

/** Whether the other list may find a majority beside the peers that agree with this one. A peer alone does not start while it knows of others. */
function mayStartBeside(
  { started, voters }: Extract<Verdict, { type: 'differs' }>,
  agreeing: ReadonlySet<string>
): boolean {
  return started || (voters.length > 1 && hasMajority(voters, new Set(voters.filter((id) => !agreeing.has(id)))))
}

export const hasMajority = (voters: readonly string[], present: ReadonlySet<string>): boolean =>
  hasQuorum(firstConfig(voters), present)

/** For the operator of this peer. @param address - of the peer that is the blocker */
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
