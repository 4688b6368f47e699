/**
 * Decides how a daemon starts, from its options and the data in its folder. Pure: each case is a row in a test. `server.ts` carries out the
 * decision.
 *
 * - Only a peer that was never in a cluster forms a new one.
 * - A member that may have lost data that it acknowledged rejoins under a new name.
 * - A removed peer does not rejoin by itself.
 * - A member restarts although it has `--bootstrap`, unless that names another cluster.
 * - Existing data stays unchanged until a join is confirmed.
 */

import { peerIdOf } from '@quorate/config'
import { clusterIdOfPeerset, type Group, type MembershipRecord, nameIn } from '../../node/data-folder/group-file.ts'

export interface StartFacts {
  readonly self: string
  /** The cluster of the consensus data in the folder; undefined if there is none. */
  readonly group: Group | undefined
  /**
   * Why the existing data must not be used: it is an older copy, or damaged beyond repair. Set without a group if the data does not say any
   * more which cluster it belongs to. Undefined if the data is valid as far as known.
   */
  readonly lost: string | undefined
  /** True for a fixed peerset that never had a leader: it has consensus data without any entry. */
  readonly logIsEmpty: boolean
  /** Peer IDs of the members, as the log has them; empty if it has none. */
  readonly members: readonly string[]
  readonly membership: MembershipRecord | undefined
  /** `--bootstrap` addresses. */
  readonly bootstrap: readonly string[]
  /** `--bootstrap-single`: start a cluster alone, without asking the peers of the peerstore. */
  readonly bootstrapSingle: boolean
  /** How the user wrote that option. @default '--bootstrap-single' */
  readonly singleName?: string | undefined
  /** `raft.init_peerset` of the configuration. */
  readonly initPeerset: readonly string[]
  /** A server that starts no cluster by itself: it was started with `--server`, `--bootstrap-expect` or nodes to join. */
  readonly waits: boolean
  /** This server has promised to form a cluster with others, and does not know yet whether they did. */
  readonly hasPromised: boolean
}

export type Plan =
  /** Continue with the existing data. `forming`: the start fails if there is no leader in time. */
  | {
      readonly type: 'restart'
      readonly group: Group
      readonly forming: boolean
      /** The first configuration, as this peer proposes it. Set only while the log is empty. */
      readonly voters: readonly string[] | undefined
      readonly note: string | undefined
    }
  /** Join through the peers at these addresses. `current`: the valid existing data, if any. It stays until the join is confirmed. */
  | { readonly type: 'join'; readonly addresses: readonly string[]; readonly current: Group | undefined }
  /** Rejoin this cluster under a new name, through any member that can be reached. There is no time limit. */
  | { readonly type: 'rejoin'; readonly clusterId: string; readonly why: string }
  /** Form a new cluster of these voters. `asks`: only after asking the other known peers (`init-peerset.ts`). */
  | { readonly type: 'form'; readonly voters: readonly string[]; readonly asks: boolean }
  /** Wait for a cluster to join, or for other new servers. `isFormer`: it was in a cluster and lost its data, or has left it (`hasLeft`), so it does not form a new one. */
  | { readonly type: 'wait'; readonly isFormer: boolean; readonly hasLeft?: true }
  /** Stop, and say why. */
  | { readonly type: 'refuse'; readonly reason: string }

export function planStart(found: StartFacts): Plan {
  const { group, membership, bootstrap } = found
  const lost = found.lost ?? group?.quarantined
  if (bootstrap.length > 0) {
    return { type: 'join', addresses: bootstrap, current: lost === undefined ? group : undefined }
  }
  // Whether its data was lost or deleted by the operator: it may join any cluster, as a new learner.
  if (membership !== undefined && group === undefined && found.waits)
    return { type: 'wait', isFormer: true, ...(membership.state === 'removed' && { hasLeft: true }) }
  if (membership?.state === 'removed') {
    return {
      type: 'refuse',
      reason:
        `this peer was removed from cluster ${membership.clusterId} and starts no cluster of its own. ` +
        'To join again, start it with --bootstrap <multiaddr of a member>. To start a new cluster, delete membership.json first.'
    }
  }
  if (group !== undefined && lost !== undefined) return { type: 'rejoin', clusterId: group.clusterId, why: lost }
  if (group !== undefined && group.name === undefined && membership !== undefined && found.logIsEmpty) {
    // A first member by `init_peerset` has at least one entry once it was READY.
    return { type: 'rejoin', clusterId: group.clusterId, why: 'its log is missing' }
  }
  // A joiner with an empty log has a membership record, and gets its first entries from the leader.
  const forms = found.logIsEmpty && membership === undefined
  if (group !== undefined && !(forms && isOfOtherVoters(group, found))) {
    const voters = forms ? votersOf(found) : undefined
    return { type: 'restart', group, forming: found.logIsEmpty, voters, note: noteOf(group, found) }
  }
  if (membership !== undefined) {
    return { type: 'rejoin', clusterId: membership.clusterId, why: lost ?? 'its consensus data is missing' }
  }
  if (lost !== undefined) {
    return {
      type: 'refuse',
      reason:
        `cannot determine which cluster this peer belongs to: ${lost}. To join the cluster again, start it with --bootstrap <multiaddr of a member>; ` +
        'the old data is kept as a backup. To form a new cluster instead, move these files away.'
    }
  }
  return planFirstStart(found)
}

/** For a peer that was never in a cluster. */
function planFirstStart(found: StartFacts): Plan {
  const single = singleOption(found)
  if (found.hasPromised && found.bootstrapSingle) {
    return {
      type: 'refuse',
      reason:
        `this server has agreed with other servers to form a cluster, so ${single} could start a second one. Start it without that option, ` +
        'or remove its folder raft first if the others have no cluster'
    }
  }
  const voters = votersOf(found)
  if (!found.bootstrapSingle) {
    return found.waits || found.hasPromised ? { type: 'wait', isFormer: false } : { type: 'form', voters, asks: true }
  }
  if (voters.length === 1) return { type: 'form', voters, asks: false }
  return {
    type: 'refuse',
    reason: `${single} starts a cluster of this peer alone, but init_peerset names ${voters.length} peers: remove one of the two settings`
  }
}

const singleOption = ({ singleName }: StartFacts): string => singleName ?? '--bootstrap-single'

/** The cluster of which this peer is a member, as far as its folder says. */
export function clusterOf({ group, membership, logIsEmpty }: StartFacts): string | undefined {
  if (membership === undefined) return logIsEmpty ? undefined : group?.clusterId
  return membership.state === 'member' ? (group ?? membership).clusterId : undefined
}

/** What a peer of `--bootstrap` says about its cluster. `names`: those of this peer in it. `confirmed`: by a leader. */
export interface NamedAnswer {
  readonly clusterId: string
  readonly confirmed: boolean
  readonly names: readonly string[]
}

/**
 * Whether a member starts as if it had no `--bootstrap`.
 *
 * @param answers - of those peers of `--bootstrap` that answer
 * @param peerstorePeers - stand for the members if the log has none
 */
export function needsNoJoin(
  found: StartFacts,
  answers: readonly NamedAnswer[],
  peerstorePeers: readonly string[]
): boolean {
  const { self, group, members } = found
  const clusterId = clusterOf(found)
  if (clusterId === undefined) return false
  const own = answers.filter((answer) => answer.clusterId === clusterId)
  if (own.length > 0) {
    // A join needs a leader. With one, it lets a peer in again that was removed or has lost its data.
    const name = group === undefined || (found.lost ?? group.quarantined) !== undefined ? '' : nameIn(group, self)
    return own.every(({ confirmed, names }) => !confirmed || names.includes(name))
  }
  // The peer through which this one has joined may have left the cluster since.
  const known = [self, ...(members.length > 0 ? members : peerstorePeers), ...(group?.joined?.peers ?? [])]
  return answers.length === 0 && found.bootstrap.some((address) => known.includes(peerIdOf(address) ?? ''))
}

/** Whether `init_peerset` was changed after an earlier start that never had a leader. The new list is used then. */
function isOfOtherVoters(group: Group, found: StartFacts): boolean {
  const voters = votersOf(found)
  // Before the first entry, only a peer that forms a cluster alone has a name of its own.
  if (group.name !== undefined) return voters.length > 1
  if (group.founders !== undefined) return false
  return group.clusterId !== clusterIdOfPeerset(voters)
}

/** A warning about options that have no effect, because the peer is already in a cluster. */
function noteOf(group: Group, found: StartFacts): string | undefined {
  if (found.logIsEmpty) return undefined
  if (found.bootstrapSingle) return `${singleOption(found)} has no effect: this peer is already in a cluster`
  const voters = votersOf(found)
  const isKnown = clusterIdOfPeerset(voters) === group.clusterId || voters.join() === [...found.members].sort().join()
  if (found.initPeerset.length === 0 || isKnown) return undefined
  return (
    `init_peerset has no effect: this peer is already in a cluster with the members ${found.members.join(', ')}. ` +
    'To add a peer, start it with --bootstrap; to remove one, use quorate-ctl peers rm'
  )
}

/** The first members, sorted, without duplicates: those that found each other, or the peerset with this peer in it. */
const votersOf = ({ group, initPeerset, self }: StartFacts): string[] =>
  [...new Set(group?.founders ?? [...initPeerset, self])].sort()
