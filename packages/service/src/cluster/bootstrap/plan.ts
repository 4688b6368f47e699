/**
 * Decides how a server starts, based on its options and the data in its folder. The functions are pure, so each case
 * can be a row in a table test. `server.ts` carries out the decision. The rules are:
 *
 * - Only a peer that was never in a cluster forms a new one.
 * - A member that may have lost data that it acknowledged rejoins under a new name.
 * - A removed peer does not rejoin by itself.
 * - A member restarts normally even if it has `--bootstrap`, unless the option names another cluster.
 * - Existing data stays unchanged until a join is confirmed.
 */

import { peerIdOf } from '@quorate/config'
import { clusterIdOfPeerset, type Group, type MembershipRecord, nameIn } from '../../node/data-folder/group-file.ts'

export interface StartFacts {
  readonly self: string
  /** The cluster that the consensus data in the folder belongs to. Undefined if there is no such data. */
  readonly group: Group | undefined
  /**
   * The reason why the existing data must not be used: it is an older copy, or it is damaged beyond repair. If this is
   * set while `group` is undefined, the data no longer shows which cluster it belongs to. Undefined if the data is
   * valid as far as this peer knows.
   */
  readonly lost: string | undefined
  /**
   * True if the log has no entries. For example, a cluster from `init_peerset` that never had a leader has consensus
   * data with an empty log.
   */
  readonly logIsEmpty: boolean
  /** The peer IDs of the members according to the log. Empty if the log names no members. */
  readonly members: readonly string[]
  readonly membership: MembershipRecord | undefined
  /** `--bootstrap` addresses. */
  readonly bootstrap: readonly string[]
  /**
   * True for `--bootstrap-single`, which starts a cluster of this peer alone without asking the peers in the peerstore.
   */
  readonly bootstrapSingle: boolean
  /**
   * The spelling of that option as the user typed it, for messages.
   *
   * @default '--bootstrap-single'
   */
  readonly singleName?: string | undefined
  /** `raft.init_peerset` of the configuration. */
  readonly initPeerset: readonly string[]
  /**
   * True if the server must not start a cluster on its own, because it was started with `--server`, with
   * `--bootstrap-expect` or with nodes to join.
   */
  readonly waits: boolean
  /** This server has promised to form a cluster with others, and does not know yet whether they did. */
  readonly hasPromised: boolean
}

export type Plan =
  /** Continue with the existing data. If `forming` is true, the start fails unless a leader is elected in time. */
  | {
      readonly type: 'restart'
      readonly group: Group
      readonly forming: boolean
      /** The voters that this peer proposes for the initial Raft configuration. Set only while the log is empty. */
      readonly voters: readonly string[] | undefined
      readonly note: string | undefined
    }
  /**
   * Join through the peers at these addresses. `current` is the valid existing data, if any, which is kept until the
   * join is confirmed.
   */
  | { readonly type: 'join'; readonly addresses: readonly string[]; readonly current: Group | undefined }
  /** Rejoin this cluster under a new name, through any member that can be reached. There is no time limit. */
  | { readonly type: 'rejoin'; readonly clusterId: string; readonly why: string }
  /** Form a new cluster of these voters. If `asks` is true, ask the other known peers first (`init-peerset.ts`). */
  | { readonly type: 'form'; readonly voters: readonly string[]; readonly asks: boolean }
  /**
   * Wait for a cluster to join, or for other new servers. `isFormer` means that this server used to be in a cluster, so
   * it does not form a new one. It has either lost its data or, if `hasLeft` is set, left that cluster.
   */
  | { readonly type: 'wait'; readonly isFormer: boolean; readonly hasLeft?: true }
  /** Refuse to start, and report the reason. */
  | { readonly type: 'refuse'; readonly reason: string }

export function planStart(found: StartFacts): Plan {
  const { group, membership, bootstrap } = found
  const lost = found.lost ?? group?.quarantined
  if (bootstrap.length > 0) {
    return { type: 'join', addresses: bootstrap, current: lost === undefined ? group : undefined }
  }
  // A former member without data may join any cluster as a new learner. It does not matter whether the data was lost or
  // deleted by the operator.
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
    // A first member from `init_peerset` writes its membership record when it becomes ready, and by then its log has at
    // least one entry.
    return { type: 'rejoin', clusterId: group.clusterId, why: 'its log is missing' }
  }
  // An empty log does not always mean that a cluster is being formed. A peer that has just joined has a membership
  // record, and gets its first entries from the leader.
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

/** Plans the start of a peer that was never in a cluster. */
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

/**
 * Returns the ID of the cluster that this peer belongs to according to its data folder, or undefined if it is not a
 * member.
 */
export function clusterOf({ group, membership, logIsEmpty }: StartFacts): string | undefined {
  if (membership === undefined) return logIsEmpty ? undefined : group?.clusterId
  return membership.state === 'member' ? (group ?? membership).clusterId : undefined
}

/**
 * What a peer in `--bootstrap` reports about its cluster. `names` lists the Raft names that this peer has in that
 * cluster. `confirmed` means that a leader has confirmed the response.
 */
export interface NamedAnswer {
  readonly clusterId: string
  readonly confirmed: boolean
  readonly names: readonly string[]
}

/**
 * Returns whether this peer is already a member and should start as if it had no `--bootstrap`.
 *
 * @param answers - the responses of the reachable peers in `--bootstrap`
 * @param peerstorePeers - used in place of the members if the log names no members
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
    // Join only if a leader confirms that this peer was removed or has lost its data. Without a leader, a join could
    // not succeed anyway.
    const name = group === undefined || (found.lost ?? group.quarantined) !== undefined ? '' : nameIn(group, self)
    return own.every(({ confirmed, names }) => !confirmed || names.includes(name))
  }
  // The members at the time of the join are included, because the peer through which this peer joined may have left the
  // cluster since.
  const known = [self, ...(members.length > 0 ? members : peerstorePeers), ...(group?.joined?.peers ?? [])]
  return answers.length === 0 && found.bootstrap.some((address) => known.includes(peerIdOf(address) ?? ''))
}

/**
 * Returns whether `init_peerset` has changed since an earlier start that never elected a leader. In that case the new
 * list is used.
 */
function isOfOtherVoters(group: Group, found: StartFacts): boolean {
  const voters = votersOf(found)
  // While the log is empty, `group.name` is set only if this peer was forming a cluster alone.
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

/**
 * Returns the first members, sorted and without duplicates. They are the servers that `--bootstrap-expect` found, or
 * else `init_peerset` plus this peer.
 */
const votersOf = ({ group, initPeerset, self }: StartFacts): string[] =>
  [...new Set(group?.founders ?? [...initPeerset, self])].sort()
