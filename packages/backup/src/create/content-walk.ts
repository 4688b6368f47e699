/**
 * Walks the DAGs of the pins and stores every block that the target (the backup folder or bucket) does not have yet.
 *
 * All pins share one walk, so each request asks for many blocks even if every DAG is tiny. A block that is already
 * stored is never fetched again, because its links are known from the `BlockGraph`.
 */

import { freeBytes, threadTurns } from '@quorate/base'
import { hashFunctionOf } from '@quorate/ipfs/blocks'
import { type BlockGraph, NONE, withRoom } from '../format/block-graph.ts'
import { storedLinks } from '../format/block-index.ts'
import { isIntact, MAX_STORED_BLOCK_BYTES } from '../format/car-file.ts'
import type { CarWriter } from '../format/car-writer.ts'
import type { BackupSource, Block } from '../ports.ts'

const BLOCKS_PER_REQUEST = 2048
/**
 * Number of concurrent requests. While this process hashes the blocks of one response, the cluster reads the blocks for
 * the others.
 */
const REQUESTS_AT_ONCE = 3

/** The states of a graph node during the walk. The initial state 0 means that no pin has needed the node yet. */
const [NEEDED, ABSENT, CORRUPT, UNKNOWN_HASH, TOO_LARGE] = [1, 2, 3, 4, 5] as const

export const UNREADABLE_LINKS = 'its links cannot be read, because it is malformed or its codec is not supported'
const REASONS: Readonly<Record<number, string>> = {
  [ABSENT]: 'no peer that answers has it, or it is denied and the backup lacks the role admin',
  [CORRUPT]: 'the copy in the cluster does not match its CID',
  [UNKNOWN_HASH]: 'its hash function is not supported',
  [TOO_LARGE]: `it has more than ${MAX_STORED_BLOCK_BYTES} bytes`
}

export interface ContentWalkComponents {
  readonly source: Pick<BackupSource, 'blocks'>
  readonly graph: BlockGraph
  readonly writer: CarWriter
  readonly onStored: (bytes: number) => void
}

export class ContentWalk {
  readonly #parts: ContentWalkComponents
  #states = new Uint8Array(1024)

  constructor(components: ContentWalkComponents) {
    this.#parts = components
  }

  /**
   * Stores the missing blocks of the given roots, and of their descendants if `followsLinks` is true. Call this for
   * recursive pins before direct pins: each node is visited only once, so the links of a node that was first visited
   * for a direct pin would never be followed.
   */
  async store(roots: readonly number[], followsLinks: boolean, outer: AbortSignal): Promise<void> {
    const { graph } = this.#parts
    const failed = new AbortController()
    const signal = AbortSignal.any([outer, failed.signal])
    const requests = new Set<Promise<void>>()
    const stack = roots.toReversed()
    const follow = (node: number): void => {
      const links = (followsLinks && graph.links(node)) || []
      for (let at = links.length - 1; at >= 0; at--) stack.push(links[at]!)
    }
    while (!signal.aborted && (stack.length > 0 || requests.size > 0)) {
      if (stack.length === 0 || requests.size === REQUESTS_AT_ONCE) {
        await Promise.race(requests)
        continue
      }
      const wanted = new Set<number>()
      for (let count = 1; stack.length > 0 && wanted.size < BLOCKS_PER_REQUEST; count++) {
        if (count % 4096 === 0) await threadTurns.next()
        const node = stack.pop()!
        this.#states = withRoom(this.#states, graph.size)
        if (this.#states[node] !== 0) continue
        this.#states[node] = NEEDED
        if (graph.storedNode(node) === NONE) wanted.add(node)
        else follow(node)
      }
      if (wanted.size === 0) continue
      const request = this.#fetch(wanted, follow, signal)
        .catch((error) => failed.abort(error))
        .then(() => void requests.delete(request))
      requests.add(request)
    }
    await Promise.all(requests)
    signal.throwIfAborted()
  }

  async #fetch(wanted: Set<number>, follow: (node: number) => void, signal: AbortSignal): Promise<void> {
    const { source, graph, writer, onStored } = this.#parts
    const cids = [...wanted].map((node) => graph.cid(node))
    for await (const { cid, bytes } of source.blocks(cids, signal)) {
      signal.throwIfAborted()
      const node = graph.node(cid.bytes)
      if (bytes === undefined || !wanted.delete(node)) continue
      // The same bytes may already have been stored under a CID with another codec.
      if (graph.storedNode(node) !== NONE) continue
      const block = { cid, bytes }
      this.#states[node] = judge(block)
      if (this.#states[node] !== NEEDED) continue
      const links = storedLinks(cid, bytes)
      // The location recorded here is a placeholder, because the walk does not need to know which file receives the
      // block. Recording the block before it is written is safe, because a failed write fails the whole backup.
      graph.add(graph.cars.length, { cid: cid.bytes, offset: 0, length: bytes.length, links })
      await writer.add(block, links)
      onStored(bytes.length)
      freeBytes(bytes)
      follow(node)
    }
    for (const node of wanted) this.#states[node] = ABSENT
  }

  /** Explains why the block of a node, or its list of links, is missing from the backup. */
  reasonOf(node: number): string {
    return REASONS[this.#states[node]!] ?? UNREADABLE_LINKS
  }

  /** Returns the number and the total size of the stored blocks that the pins need. */
  totals(): { blockCount: number; bytes: number } {
    const { graph } = this.#parts
    const counted = new Uint8Array(graph.size)
    const totals = { blockCount: 0, bytes: 0 }
    for (let node = 0; node < graph.size; node++) {
      const stored = this.#states[node] ? graph.storedNode(node) : NONE
      if (stored === NONE || counted[stored] === 1) continue
      counted[stored] = 1
      totals.blockCount++
      totals.bytes += graph.locations(stored)[0]!.length
    }
    return totals
  }
}

function judge(block: Block): number {
  if (block.bytes.length > MAX_STORED_BLOCK_BYTES) return TOO_LARGE
  if (isIntact(block)) return NEEDED
  return hashFunctionOf(block.cid.multihash.code) === undefined ? UNKNOWN_HASH : CORRUPT
}
