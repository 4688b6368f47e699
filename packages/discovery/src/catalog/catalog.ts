/**
 * The nodes of the cluster and the services on them, as DNS and Consul's HTTP API show them. Made from the members when it is read, and kept for a
 * moment, because DNS reads it thousands of times a second.
 */

import type { PeerIdString } from '@quorate/client/api'
import type { NodeServices } from '@quorate/config'
import type { Agent } from '@quorate/ports'
import type { CatalogReader } from './interfaces.ts'
import { type CatalogSnapshot, nodeOf, snapshotOf } from './snapshot.ts'

/** How old a snapshot may be. */
const SNAPSHOT_MS = 50

export interface CatalogComponents {
  readonly agent: Pick<Agent, 'members'>
  /** What runs on this node. The same object until something changes. */
  readonly own: () => NodeServices
  /** What another node has published. */
  readonly published: (peer: PeerIdString) => NodeServices | undefined
  /** Undefined if what the other nodes have published is recent here. Otherwise resolves when it is, or cannot be for now. */
  readonly refresh?: (() => Promise<void> | undefined) | undefined
}

export class Catalog implements CatalogReader {
  readonly #parts: CatalogComponents
  readonly #id: PeerIdString
  #snapshot: CatalogSnapshot | undefined
  #own: NodeServices | undefined
  #takenMs = 0

  /** @param id - this node */
  constructor(components: CatalogComponents, id: PeerIdString) {
    this.#parts = components
    this.#id = id
  }

  /** Await this before `read`. Undefined if it need not be awaited. */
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
