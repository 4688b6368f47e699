/**
 * The catalog of this datacenter: its nodes and their services, as DNS and Consul's HTTP API show them. A snapshot is
 * built from the list of members on demand. It is cached briefly, because DNS may read it thousands of times per
 * second.
 */

import type { PeerIdString } from '@quorate/client/api'
import type { NodeServices } from '@quorate/config'
import type { Agent } from '@quorate/ports'
import type { CatalogReader } from './interfaces.ts'
import { type CatalogSnapshot, nodeOf, snapshotOf } from './snapshot.ts'

/** Maximum age of the cached snapshot. */
const SNAPSHOT_MS = 50

export interface CatalogComponents {
  readonly agent: Pick<Agent, 'members'>
  /** Returns the services and checks of this node. It must return the same object until something changes. */
  readonly own: () => NodeServices
  /** Returns the services and checks that another node has published, if any have arrived. */
  readonly published: (peer: PeerIdString) => NodeServices | undefined
  /**
   * Updates this node's copy of what the other nodes have published. Returns undefined if the copy is already recent.
   * Otherwise returns a promise that resolves when the copy has been updated, or when the attempt has failed.
   */
  readonly refresh?: (() => Promise<void> | undefined) | undefined
}

export class Catalog implements CatalogReader {
  readonly #parts: CatalogComponents
  readonly #id: PeerIdString
  #snapshot: CatalogSnapshot | undefined
  #own: NodeServices | undefined
  #takenMs = 0

  /** @param id - the peer ID of this node */
  constructor(components: CatalogComponents, id: PeerIdString) {
    this.#parts = components
    this.#id = id
  }

  /** Call this before `read`, and await the result. Returns undefined if the catalog is already recent. */
  refresh(): Promise<void> | undefined {
    return this.#parts.refresh?.()
  }

  read(): CatalogSnapshot {
    const nowMs = performance.now()
    const own = this.#parts.own()
    if (this.#snapshot === undefined || nowMs - this.#takenMs > SNAPSHOT_MS || own !== this.#own) {
      this.#snapshot = this.#take(own)
      this.#own = own
      this.#takenMs = nowMs
    }
    return this.#snapshot
  }

  #take(own: NodeServices): CatalogSnapshot {
    const { agent, published } = this.#parts
    const nodes = agent
      .members()
      .map((member) => nodeOf(member, member.id === this.#id ? own : published(member.id)))
      .sort((a, b) => (a.name < b.name ? -1 : a.name > b.name ? 1 : 0))
    return snapshotOf(nodes, this.#id)
  }
}
