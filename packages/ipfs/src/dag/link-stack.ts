/**
 * The state of a depth-first walk: the links that it still has to follow, and the nodes that it has seen. The memory of
 * both is charged to the request's `Allowance`. Used for CAR files and for the command `refs`.
 */

import type { CID } from 'multiformats/cid'
import type { Allowance } from './allowance.ts'
import { unpackCid } from './cids.ts'
import { NodeSet } from './multihash-set.ts'

/**
 * The estimated memory of a link on the stack, excluding its characters, and the average memory of an entry in a
 * `NodeSet`.
 */
const LINK_BYTES = 64
const SEEN_BYTES = 32

export class LinkStack {
  readonly #allowance: Allowance
  /** The links are stored as strings, because a `CID` object is large and keeps its whole parent block in memory. */
  readonly #links: string[] = []
  readonly #seen = new NodeSet()

  constructor(allowance: Allowance) {
    this.#allowance = allowance
  }

  /** Pushes links that are encoded by `packCid`, so that the first link in the list is popped first. */
  pushPacked(links: readonly string[]): void {
    for (const link of links.toReversed()) this.#links.push(link)
    this.#allowance.hold(links.reduce((sum, link) => sum + LINK_BYTES + link.length, 0))
  }

  get length(): number {
    return this.#links.length
  }

  /** Returns the link at an index, counted from the bottom of the stack. Undefined if its node is marked as seen. */
  unseenAt(index: number): CID | undefined {
    const cid = unpackCid(this.#links[index]!)
    return this.#seen.size > 0 && this.#seen.has(cid) ? undefined : cid
  }

  pop(): CID | undefined {
    const link = this.#links.pop()
    if (link === undefined) return undefined
    this.#allowance.hold(-LINK_BYTES - link.length)
    return unpackCid(link)
  }

  /**
   * Marks a node as seen.
   *
   * @returns false if the node was seen before
   */
  see(cid: CID): boolean {
    const isNew = this.#seen.add(cid)
    if (isNew) this.#allowance.hold(SEEN_BYTES)
    return isNew
  }
}
