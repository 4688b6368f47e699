/**
 * Visits every node of a DAG once, with many visits running concurrently. Pinning uses the walk to fetch missing
 * blocks, and garbage collection uses it to find the blocks that pins need. The order is depth first, which is roughly
 * the order of a file's bytes.
 *
 * Nodes that still have unvisited links are kept on a stack. Whoever creates a DAG controls its depth and width, so the
 * number of links in memory is limited. Above the limit, the nodes at the bottom of the stack drop their links, and are
 * read again later. Blocks whose codec cannot have links are not recorded in `seen`, so they are visited once for each
 * link that points to them.
 */

import { setImmediate as nextTurn } from 'node:timers/promises'
import { Wakeup } from '@quorate/base'
import type { CID } from 'multiformats/cid'
import { packCid, unpackCid } from './cids.ts'
import { isLeafCodec, packedLinksOf } from './links.ts'
import type { NodeSet } from './multihash-set.ts'

/**
 * The default number of concurrent visits. With blocks of 256 KiB, this is enough for about 100 MB/s at a latency of 10
 * ms. It also fits into the bitswap want list of any node.
 */
export const CONCURRENT_VISITS = 32
/** The default limit on the links in memory, at which they take about 7 MB. */
const LINKS_IN_MEMORY = 100_000
/**
 * A CID that contains its block can be nearly as large as its parent. Every `LINK_BYTES` bytes of the parent therefore
 * count as one more link towards the limit.
 */
const LINK_BYTES = 256
/**
 * The walk yields to the event loop after running for this long. Local blocks are read synchronously, so a walk over a
 * terabyte would otherwise block all other work for a quarter of an hour.
 */
const TURN_MS = 10
const LINKS_AT_ONCE = 1024

export interface WalkInit {
  readonly root: CID
  /** The nodes that were already visited. Several walks may share this set. */
  readonly seen: Pick<NodeSet, 'add'>
  /** Returns true for a link that needs no visit. It gets the encoding of `packCid`, which is much cheaper. */
  readonly skips?: ((link: string) => boolean) | undefined
  /**
   * Visits a block. It resolves to the block's bytes, or to undefined to skip the block's links. If it rejects, the
   * walk fails.
   */
  readonly visit: (cid: CID, signal: AbortSignal) => Promise<Uint8Array | undefined>
  /** Reads a visited block again, after its links were dropped to save memory. */
  readonly reread: (cid: CID, signal: AbortSignal) => Promise<Uint8Array>
  /** Returns how many visits may currently run concurrently. @default CONCURRENT_VISITS */
  readonly concurrency?: () => number
  /** Maximum number of links to keep in memory. @default LINKS_IN_MEMORY */
  readonly linksInMemory?: number
  /** Called with the height of the stack after each push. It can abort the walk by throwing. */
  readonly onDepth?: (nodes: number) => void
  /** Lets other work run. Many walks in one thread must share their turns. @default the next turn of the event loop */
  readonly nextTurn?: () => Promise<void>
  readonly signal?: AbortSignal | undefined
}

/**
 * Walks the DAG below `root`, and resolves when all nodes have been visited.
 *
 * @throws the error of `visit`, or the abort reason of the signal. The walk rejects only after all running visits have
 *   finished
 */
export async function walkDag(init: WalkInit): Promise<void> {
  const failed = new AbortController()
  const signal = init.signal === undefined ? failed.signal : AbortSignal.any([init.signal, failed.signal])
  const frontier = new Frontier(init, signal)
  let running = 0
  const visited = new Wakeup()
  const { concurrency = () => CONCURRENT_VISITS } = init

  const visit = async (cid: CID): Promise<void> => {
    try {
      const bytes = await init.visit(cid, signal)
      if (bytes !== undefined) frontier.push(cid, bytes)
    } catch (error) {
      failed.abort(error)
    }
    running--
    visited.wake()
  }

  let turnBeganMs = performance.now()
  for (;;) {
    // An aborted walk skips the yield, so that it ends immediately.
    if (!signal.aborted && performance.now() - turnBeganMs > TURN_MS) {
      await (init.nextTurn ?? nextTurn)()
      turnBeganMs = performance.now()
    }
    let next: CID | undefined
    try {
      if (!signal.aborted) next = await frontier.next()
    } catch (error) {
      failed.abort(error)
    }
    if (next !== undefined) {
      running++
      void visit(next)
      if (running < concurrency()) continue
    } else if (!signal.aborted && !frontier.isEmpty) continue
    else if (running === 0) break
    if (running > 0) await visited.wait()
  }
  init.signal?.throwIfAborted()
  failed.signal.throwIfAborted()
}

interface StackedNode {
  /** Encoded by `packCid`. Undefined for the entry whose only link is the root. */
  readonly cid: string | undefined
  /**
   * The links of the node, encoded by `packCid`, because a CID object takes about ten times as much memory. Undefined
   * if they were dropped to save memory and must be read again.
   */
  links: readonly string[] | undefined
  /** How much this node's links count towards the limit on links in memory. */
  readonly weight: number
  nextLink: number
}

class Frontier {
  readonly #init: WalkInit
  readonly #signal: AbortSignal
  readonly #maxLinks: number
  readonly #stack: StackedNode[] = []
  #linksInMemory = 0
  /**
   * The number of nodes at the bottom of the stack that have dropped their links. A push that needs to drop more links
   * starts at this index, because scanning a very deep stack from the bottom each time would be slow.
   */
  #withoutLinks = 0

  constructor(init: WalkInit, signal: AbortSignal) {
    this.#init = init
    this.#signal = signal
    this.#maxLinks = init.linksInMemory ?? LINKS_IN_MEMORY
    this.#stack.push({ cid: undefined, links: [packCid(init.root)], weight: 0, nextLink: 0 })
  }

  get isEmpty(): boolean {
    return this.#stack.length === 0
  }

  push(cid: CID, bytes: Uint8Array): void {
    const links = packedLinksOf(cid, bytes)
    if (links.length === 0) return
    const weight = links.length + Math.floor(bytes.length / LINK_BYTES)
    this.#stack.push({ cid: packCid(cid), links, weight, nextLink: 0 })
    this.#init.onDepth?.(this.#stack.length)
    this.#linksInMemory += weight
    while (this.#linksInMemory > this.#maxLinks && this.#withoutLinks < this.#stack.length - 1) {
      const node = this.#stack[this.#withoutLinks++] as StackedNode
      if (node.cid === undefined || node.links === undefined) continue
      this.#linksInMemory -= node.weight
      node.links = undefined
    }
  }

  /**
   * Returns the next block to visit, or undefined if the stack is empty or the walk should check its time. A running
   * visit may still push more nodes afterwards.
   */
  async next(): Promise<CID | undefined> {
    for (let count = 0; count < LINKS_AT_ONCE; count++) {
      const node = this.#stack.at(-1)
      if (node === undefined) return undefined
      if (node.links === undefined && node.cid !== undefined) {
        const cid = unpackCid(node.cid)
        node.links = packedLinksOf(cid, await this.#init.reread(cid, this.#signal))
        this.#linksInMemory += node.weight
        this.#withoutLinks = Math.min(this.#withoutLinks, this.#stack.lastIndexOf(node))
        // A visit may have pushed a node during the read, so start again at the top of the stack.
        continue
      }
      const packed = node.links?.[node.nextLink++]
      if (packed === undefined) {
        this.#stack.pop()
        this.#withoutLinks = Math.min(this.#withoutLinks, this.#stack.length)
        this.#linksInMemory -= node.weight
        continue
      }
      if (node.cid !== undefined && this.#init.skips?.(packed) === true) continue
      const link = unpackCid(packed)
      if (isLeafCodec(link) || this.#init.seen.add(link)) return link
    }
    return undefined
  }
}
