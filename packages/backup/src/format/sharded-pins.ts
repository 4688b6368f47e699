/** Finds the parts of sharded content among the pins of a backup. Create, verify and restore use it, so that none takes a root without its shards for whole. */

import { cidToBytes } from '@quorate/client/api'
import { type BlockGraph, isIdentity } from './block-graph.ts'
import type { PinRoot } from './pin-list.ts'

export const isSharding = ({ needs, part }: PinRoot): boolean => needs === 'nothing' || part !== undefined

export interface Parts<Part> {
  readonly found: readonly Part[]
  /** The CID of the first part that the pins lack, and a clause about the root that says so. */
  readonly lacking?: { readonly cid: string; readonly reason: string }
}

export class ShardedPins<Part extends PinRoot> {
  readonly roots: Part[] = []
  /** By their node in the graph. */
  readonly parts = new Map<number, Part>()
  readonly #graph: BlockGraph

  constructor(graph: BlockGraph) {
    this.#graph = graph
  }

  /** @param pin - one for which `isSharding` is true */
  add(pin: Part): void {
    if (pin.needs === 'nothing') this.roots.push(pin)
    else this.parts.set(this.#nodeOf(pin.cid), pin)
  }

  /** Each shard references the one before it. IPFS Cluster has a block that links to all of them instead, which the graph must know. */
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
