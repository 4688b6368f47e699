/**
 * Finds the parts of sharded content among the pins of a backup. Sharded content is large content that is split over a
 * root pin and several shard pins. Create, verify and restore use this module so that they never treat a root as
 * complete when some of its shards are missing.
 */

import { cidToBytes } from '@quorate/client/api'
import { type BlockGraph, isIdentity } from './block-graph.ts'
import type { PinRoot } from './pin-list.ts'

export const isSharding = ({ needs, part }: PinRoot): boolean => needs === 'nothing' || part !== undefined

export interface Parts<Part> {
  readonly found: readonly Part[]
  /**
   * Set if a part is missing from the pins: the CID of the first missing part, and the reason, worded as a clause about
   * the root.
   */
  readonly lacking?: { readonly cid: string; readonly reason: string }
}

export class ShardedPins<Part extends PinRoot> {
  readonly roots: Part[] = []
  /** The pins that are shards or lists of shards, keyed by their node in the graph. */
  readonly parts = new Map<number, Part>()
  readonly #graph: BlockGraph

  constructor(graph: BlockGraph) {
    this.#graph = graph
  }

  /**
   * Records a root or a part of sharded content.
   *
   * @param pin - a pin for which `isSharding` is true
   */
  add(pin: Part): void {
    if (pin.needs === 'nothing') this.roots.push(pin)
    else this.parts.set(this.#nodeOf(pin.cid), pin)
  }

  /**
   * Finds all parts of a root. The shards form a chain in which each shard references the previous one. Content sharded
   * by IPFS Cluster instead has a list block that links to all shards, and that block must already be in the graph.
   */
  partsOf({ cid, reference }: PinRoot): Parts<Part> {
    const found: Part[] = []
    if (reference === undefined)
      return isIdentity(cidToBytes(cid)) ? { found } : { found, lacking: { cid, reason: 'it names no shard' } }
    let lacking: Parts<Part>['lacking']
    const nodes = new Set([this.#nodeOf(reference)])
    for (const node of nodes) {
      const part = this.parts.get(node)
      if (part === undefined) {
        const shard = this.#graph.cid(node).toString()
        lacking ??= { cid: shard, reason: `its shard ${shard} was not pinned` }
        continue
      }
      found.push(part)
      if (part.part === 'list') for (const link of this.#graph.links(node) ?? []) nodes.add(link)
      else if (part.reference !== undefined) nodes.add(this.#nodeOf(part.reference))
    }
    return { found, ...(lacking && { lacking }) }
  }

  #nodeOf(cid: string): number {
    return this.#graph.node(cidToBytes(cid))
  }
}
