/** The links that a depth-first walk has yet to follow, and the nodes that it has seen. Their memory counts for the request. Used for CAR files and `refs`. */

import type { CID } from 'multiformats/cid'
import type { Allowance } from './allowance.ts'
import { packCid, unpackCid } from './cids.ts'
import { NodeSet } from './multihash-set.ts'

/** The memory of a link without its characters, and the average for a node in a `NodeSet`. */
const LINK_BYTES = 64
const SEEN_BYTES = 32

export class LinkStack {
  readonly #allowance: Allowance
  /** Strings, because a `CID` object is large and keeps its whole block in memory. */
  readonly #links: string[] = []
  readonly #seen = new NodeSet()

  constructor(allowance: Allowance) {
    this.#allowance = allowance
  }

  /** The first of them is the next to be popped. */
  pushAll(cids: readonly CID[]): void {
    this.pushPacked(cids.map(packCid))
  }

  /** @param links - as `packCid` makes them */
  pushPacked(links: readonly string[]): void {
    for (const link of links.toReversed()) this.#links.push(link)
    this.#allowance.hold(links.reduce((sum, link) => sum + LINK_BYTES + link.length, 0))
  }

  pop(): CID | undefined {
    const link = this.#links.pop()
    if (link === undefined) return undefined
    this.#allowance.hold(-LINK_BYTES - link.length)
    return unpackCid(link)
  }

  /** Remembers a node. @returns false if it was seen before */
  see(cid: CID): boolean {
    const isNew = this.#seen.add(cid)
    if (isNew) this.#allowance.hold(SEEN_BYTES)
    return isNew
  }
}
