/**
 * Visits every node of a DAG once, with many visits at a time. Pinning uses it to fetch missing blocks, and garbage collection uses it to
 * find the blocks that pins need. The order is depth first, which is roughly the order of the file.
 *
 * Memory: nodes whose links were not all visited are on a stack. The author of a DAG controls its depth and width, so the number of
 * links in memory is limited: nodes at the bottom of the stack drop their links and are read again later. Blocks without links are not
 * recorded in `seen`, so they are visited once for each link to them.
 */

import { setImmediate as nextTurn } from 'node:timers/promises'
import { Wakeup } from '@quorate/base'
import { CID } from 'multiformats/cid'
import { isLeafCodec, linksOf } from './links.ts'
import type { NodeSet } from './multihash-set.ts'

/** Hides a latency of 10 ms at 100 MB/s with blocks of 256 KiB, and fits the want list of any node. */
export const CONCURRENT_VISITS = 32
/** About 20 MB of CIDs. */
const LINKS_IN_MEMORY = 100_000
/** Links keep the bytes of their block in memory, so this many of those count as one more link. */
const LINK_BYTES = 256
/** Blocks on this node are read without waiting, so a walk over a terabyte of them would hold up everything else for a quarter of an hour. */
const TURN_MS = 10

export interface WalkInit {
  readonly root: CID
  /** Nodes that were already visited. Several walks may share it. */
  readonly seen: NodeSet
  /** Resolves to the bytes of the block, or to undefined to skip its links. A rejection ends the walk. */
  readonly visit: (cid: CID, signal: AbortSignal) => Promise<Uint8Array | undefined>
  /** Reads a block that was already visited. */
  readonly reread: (cid: CID, signal: AbortSignal) => Promise<Uint8Array>
  /** How many visits may run now. @default CONCURRENT_VISITS */
  readonly concurrency?: () => number
  /** How many links may be in memory. @default LINKS_IN_MEMORY */
  readonly linksInMemory?: number
  /** Gets the number of nodes on the stack after each push, and may end the walk by throwing. */
  readonly onDepth?: (nodes: number) => void
  readonly signal?: AbortSignal | undefined
}

/**
 * Resolves when all nodes were visited.
 * @throws the error of `visit`, or the reason of the signal. All visits have ended by then.
 */
export async function walkDag(init: WalkInit): Promise<void> {
  const failed = new AbortController()
  const signal = init.signal === undefined ? failed.signal : AbortSignal.any([init.signal, failed.signal])
  const frontier = new Frontier(init, signal)
  let running = 0
  const visited = new Wakeup()
  const { concurrency = () => CONCURRENT_VISITS } = init
  let failure: { error: unknown } | undefined

  const visit = async (cid: CID): Promise<void> => {
    try {
      const bytes = await init.visit(cid, signal)
      if (bytes !== undefined) frontier.push(cid, bytes)
    } catch (error) {
      failure ??= { error }
      failed.abort(error)
    }
    running--
    visited.wake()
  }

  frontier.pushRoot(init.root)
  let turnBeganMs = performance.now()
  for (;;) {
    // A walk that was aborted ends at once.
    if (!signal.aborted && performance.now() - turnBeganMs > TURN_MS) {
      await nextTurn()
      turnBeganMs = performance.now()
    }
    let next: CID | undefined
    if (failure === undefined && !signal.aborted) {
      try {
        next = await frontier.next()
      } catch (error) {
        failure ??= { error }
        failed.abort(error)
      }
    }
    if (next !== undefined) {
      running++
      void visit(next)
      if (running < concurrency()) continue
    } else if (failure === undefined && !signal.aborted && !frontier.isEmpty) continue
    else if (running === 0) break
    if (running > 0) await visited.wait()
  }
  init.signal?.throwIfAborted()
  if (failure !== undefined) throw failure.error
}

interface StackedNode {
  readonly cid: CID | undefined
  /** Undefined if the links were dropped and must be read again. */
  links: readonly CID[] | undefined
  /** What its links count for the limit. */
  readonly weight: number
  nextLink: number
}

class Frontier {
  readonly #init: WalkInit
  readonly #signal: AbortSignal
  readonly #maxLinks: number
  readonly #stack: StackedNode[] = []
  #linksInMemory = 0
  /** How many nodes at the bottom of the stack have dropped their links. Each push begins there, because a DAG may be very deep. */
  #withoutLinks = 0

  constructor(init: WalkInit, signal: AbortSignal) {
    this.#init = init
    this.#signal = signal
    this.#maxLinks = init.linksInMemory ?? LINKS_IN_MEMORY
  }

  get isEmpty(): boolean {
    return this.#stack.length === 0
  }

  pushRoot(cid: CID): void {
    this.#stack.push({ cid: undefined, links: [cid], weight: 0, nextLink: 0 })
  }

  push(cid: CID, bytes: Uint8Array): void {
    const links = linksOf(cid, bytes)
    if (links.length === 0) return
    const weight = links.length + Math.floor(bytes.length / LINK_BYTES)
    // A copy, because the CID would keep the block of its parent in memory.
    this.#stack.push({ cid: CID.decode(new Uint8Array(cid.bytes)), links, weight, nextLink: 0 })
    this.#init.onDepth?.(this.#stack.length)
    this.#linksInMemory += weight
    while (this.#linksInMemory > this.#maxLinks && this.#withoutLinks < this.#stack.length - 1) {
      const node = this.#stack[this.#withoutLinks++] as StackedNode
      if (node.cid === undefined || node.links === undefined) continue
      this.#linksInMemory -= node.weight
      node.links = undefined
    }
  }

  /** Returns undefined if the stack is empty. A running visit may still push more nodes. */
  async next(): Promise<CID | undefined> {
    for (;;) {
      const node = this.#stack.at(-1)
      if (node === undefined) return undefined
      if (node.links === undefined && node.cid !== undefined) {
        const links = linksOf(node.cid, await this.#init.reread(node.cid, this.#signal))
        node.links = links
        this.#linksInMemory += node.weight
        this.#withoutLinks = Math.min(this.#withoutLinks, this.#stack.lastIndexOf(node))
        // A visit may have pushed a node during the read, so start again at the top of the stack.
        continue
      }
      const link = node.links?.[node.nextLink++]
      if (link === undefined) {
        this.#remove(node)
        continue
      }
      if (isLeafCodec(link) || this.#init.seen.add(link)) return link
    }
  }

  #remove(node: StackedNode): void {
    const at = this.#stack.lastIndexOf(node)
    if (at >= 0) this.#stack.splice(at, 1)
    this.#withoutLinks = Math.min(this.#withoutLinks, at)
    if (node.links !== undefined) this.#linksInMemory -= node.weight
  }
}
