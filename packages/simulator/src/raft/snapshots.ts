/**
 * Snapshots of one node of the core mode: made of the state, or fetched from a peer's disk. Both take a while, and the
 * data they need may be gone by then. Called by `node.ts`.
 */

import type { LogBase, NodeId } from '../../../raft/src/core/types.ts'
import type { Prng } from '../prng.ts'
import { Violation } from '../violation.ts'
import type { SnapshotImage } from './disk.ts'
import { TraceCode } from './history.ts'
import type { NodeSurroundings, SteppedNode } from './surroundings.ts'

interface Fetch {
  readonly from: number
  readonly base: LogBase
}

export class NodeSnapshots {
  readonly #node: SteppedNode
  readonly #prng: Prng
  readonly #transfers: Prng
  readonly #around: NodeSurroundings
  #making = false
  #fetch: Fetch | undefined

  /** @param prng - the generator of the node */
  constructor(node: SteppedNode, prng: Prng, around: NodeSurroundings) {
    this.#node = node
    this.#prng = prng
    this.#transfers = prng.fork('transfers')
    this.#around = around
  }

  /** The node died. */
  crashed(): void {
    this.#making = false
    this.#fetch = undefined
  }

  #made(snapshot: SnapshotImage): void {
    this.#node.disk.saveSnapshot(snapshot)
    this.#node.whenAwake(() => {
      this.#making = false
      this.#node.step({ type: 'snapshot-ready', base: snapshot.base })
    })
  }

  #fetched(breaks: boolean, fetch: Fetch): void {
    if (this.#fetch !== fetch) return
    this.#fetch = undefined
    const { network, nodes } = this.#around
    const peer = nodes[fetch.from] as SteppedNode
    const reachable = peer.core !== undefined && !network.isBlocked(fetch.from, this.#node.slot)
    const found = peer.disk.image.snapshots.find(
      ({ base }) => base.index === fetch.base.index && base.chain === fetch.base.chain
    )
    if (!reachable || found === undefined || breaks) {
      this.#node.view.installing = false
      this.#node.step({ type: 'snapshot-failed', index: fetch.base.index })
      return
    }
    this.#node.disk.enqueue({ type: 'install', snapshot: found })
    this.#node.beginWrite()
  }

  /** Offers the newest snapshot if the log continues from it. Otherwise makes one of the current state. */
  offer(): void {
    if (this.#making || this.#node.core === undefined) return
    const { profile, history } = this.#around
    const newest = this.#node.disk.image.snapshots[this.#node.disk.image.snapshots.length - 1]
    let snapshot: SnapshotImage | undefined = newest
    let delayUs = 1
    if (newest === undefined || newest.base.index < this.#node.view.log.base.index) {
      const base = this.#node.core.baseAt(this.#node.applier.state.index)
      if (base === undefined) return
      const { digest, registers, sessions } = this.#node.applier.stored()
      const lost = this.#around.mutations.has('session-not-in-snapshot')
      snapshot = { base, digest, registers, sessions: lost ? undefined : sessions }
      delayUs += this.#prng.exponential(profile.node.meanSnapshotUs)
    }
    if (snapshot === undefined) return
    this.#making = true
    history.note(TraceCode.snapshot, this.#node.slot, snapshot.base.index, snapshot.base.term)
    this.#node.after(delayUs, () => this.#made(snapshot))
  }

  fetch(from: NodeId, base: LogBase): void {
    const { profile, panel } = this.#around
    const slot = panel.slotOf.get(from)
    if (slot === undefined) throw new Violation('send', `n${this.#node.slot} fetches a snapshot from ${from}`)
    const fetch: Fetch = { from: slot, base }
    this.#fetch = fetch
    let delayUs = 1 + this.#prng.exponential(profile.node.meanTransferUs)
    // A failed transfer can break off at any time between its first byte and its last.
    const breaks = this.#transfers.chance(profile.node.transferFailure)
    if (breaks) delayUs = 1 + this.#transfers.below(delayUs)
    this.#node.after(delayUs, () => this.#node.whenAwake(() => this.#fetched(breaks, fetch)))
  }
}
