/**
 * Decides which nodes accept messages from which others. Nodes accept messages only from proven members
 * (`packages/raft/src/transport/admission.ts`). A node that was away must still be able to follow or elect a node that
 * joined in the meantime. The simulator does what a service does when it adds a node, but at once: the leader gives the
 * node a grant and the list of members. This data is never lost, because a service makes it durable before the node
 * starts.
 *
 * A service first adds every node as a learner, and signs the grant when that is committed. The simulator adds voters
 * directly, and the leader may need them for this very commit. So it gives the grant as soon as the configuration is
 * appended. A node therefore also keeps grants of configurations that were never committed.
 *
 * Called by the nodes of both modes.
 */

import { membersOf } from '../../../raft/src/core/members.ts'
import type { ClusterConfig, NodeId, RaftCore } from '../../../raft/src/core/types.ts'
import type { Grant } from '../../../raft/src/ports.ts'
import { isAdmitted, type KnownPeers, peersOf } from '../../../raft/src/transport/admission.ts'
import { peerOf } from '../../../raft/src/transport/node-name.ts'
import type { Mutation } from './bugs/mutations.ts'

/** More than a node needs, because only the last committed ones count. */
const MAX_KEPT = 16

/** What a node received when it was added. */
interface Admission {
  /** The members at that time. */
  readonly members: KnownPeers
  readonly proof: readonly Grant[]
}

/** The members that a node with this core knows, as `driver.ts` reports them to the transport. */
export const knownTo = (core: RaftCore): KnownPeers =>
  peersOf({ index: core.status(0).commitIndex, members: core.openConfigs().flatMap(membersOf) })

export class Admissions {
  readonly #admitted = new Map<string, readonly Admission[]>()
  readonly #newcomersRefused: boolean

  constructor(mutations: ReadonlySet<Mutation> = new Set()) {
    this.#newcomersRefused = mutations.has('newcomers-refused')
  }

  /**
   * A leader appended a configuration.
   *
   * @param before - the configuration that was active until then
   */
  changed(leader: NodeId, index: number, before: ClusterConfig, config: ClusterConfig): void {
    const old = membersOf(before)
    const issuer = peerOf(leader)
    const members = peersOf({ index, members: membersOf(config) })
    // Compares names. A machine that lost its data has a new name, knows no members, and is added again.
    for (const subject of membersOf(config)
      .filter((name) => !old.includes(name))
      .map(peerOf)) {
      const proof = [{ issuer, subject, index }, ...(this.#admitted.get(issuer)?.[0]?.proof ?? [])]
      const kept = this.#admitted.get(subject) ?? []
      this.#admitted.set(subject, [{ members, proof }, ...kept].slice(0, MAX_KEPT))
    }
  }

  /** @param known - the members according to the log of `to` */
  listens(to: NodeId, known: KnownPeers, from: NodeId): boolean {
    const sender = peerOf(from)
    if (known.peers.has(sender)) return true
    const views = (this.#admitted.get(peerOf(to)) ?? []).map(({ members }) => members)
    const proofs = this.#newcomersRefused ? [] : (this.#admitted.get(sender) ?? []).map(({ proof }) => proof)
    return [known, ...views.filter(({ index }) => index > known.index)].some(
      (view) => isAdmitted(view, sender, []) || proofs.some((proof) => isAdmitted(view, sender, proof))
    )
  }
}
