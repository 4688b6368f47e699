/** Prevents nodes of another cluster or datacenter from entering this node's gossip group. Used by `pool.ts`. */

import { BoundedMap, type Logger } from '@quorate/base'
import type { PeerIdString } from '@quorate/client/api'
import type { Member as GossipMember } from '@quorate/gossip'
import { wrongDatacenter } from './introductions.ts'

export class ClusterFilter {
  clusterId: string | undefined
  members: () => readonly GossipMember[] = () => []
  readonly #datacenter: string
  readonly #logger: Logger
  /**
   * The latest reason for refusing each node, so that each reason is logged only once. The map is bounded, because any
   * node with the secret may try to join.
   */
  readonly #logged = new BoundedMap<PeerIdString, string>(1_000)

  constructor(datacenter: string, logger: Logger) {
    this.#datacenter = datacenter
    this.#logger = logger
  }

  refusal(member: GossipMember): string | undefined {
    const reason = this.#reason(member)
    if (reason !== undefined && this.#logged.get(member.peerId) !== reason) {
      this.#logged.set(member.peerId, reason)
      this.#logger.error(reason)
    }
    return reason
  }

  #reason({ name, peerId, datacenter, role, tags }: GossipMember): string | undefined {
    if (datacenter !== this.#datacenter) return wrongDatacenter(name, datacenter, this.#datacenter)
    const theirs = tags.cluster
    // A node that has no cluster yet accepts only the cluster that it found first.
    const ours =
      this.clusterId ?? this.members().find(({ status, tags }) => status === 'alive' && tags.cluster)?.tags.cluster
    if (theirs === undefined || ours === undefined || theirs === ours) return undefined
    const advice =
      role === 'client'
        ? 'To move a client to the other cluster, stop it, and start it with --bootstrap <address>. It keeps its content'
        : 'To move a server to the other cluster, stop it, remove its folder raft, and start it with --server --join <address>. Its pins are not moved'
    return `${name} (${peerId}) is in cluster ${theirs}, and this group is cluster ${ours}. Two clusters cannot be merged. ${advice}`
  }
}
