/**
 * Answers requests of the block protocol from the nodes that may read from this node. Created by `network.ts`.
 * `block-requests.ts` sends the requests.
 *
 * A request for a DAG also gets the first of those descendants of the requested blocks that can have links themselves.
 * Such inner blocks are small, and sending them in advance saves one round trip for each level of a deep DAG.
 */

import { orUndefined } from '@quorate/base'
import type { RpcEndpoint } from '@quorate/wire'
import type { CID } from 'multiformats/cid'
import { returnBlock } from '../../dag/block-buffers.ts'
import { inlineBytes, MAX_BLOCK_BYTES, packCid, unpackCid } from '../../dag/cids.ts'
import { isLeafCodec, packedLinksOf } from '../../dag/links.ts'
import type { DenyList } from '../../deny/deny-list.ts'
import { decodeCids, decodeGet, encodeRecord, RECORD_HEAD_BYTES } from './block-frames.ts'
import type { ServedBlock, ServedBlocks } from './served-blocks.ts'
import type { Uplink } from './uplink.ts'

/** The most bytes of descendants in one response, and the most links that are followed to find them. */
const BELOW = { bytes: 256 * 1024, links: 1000 } as const

/**
 * Answers a `get` request by yielding each batch as a list of parts. The buffers of a batch are reused as soon as the
 * consumer asks for the next one.
 */
export type AnswerGet = (peer: string, request: Uint8Array, signal: AbortSignal) => AsyncIterable<readonly Uint8Array[]>

/**
 * Registers the handlers for the calls `get` and `has`.
 *
 * @param deniedTo - returns the deny list that applies to a requesting node. Denied blocks are reported as missing.
 * @param getsPrivate - false for a node to which private blocks are reported as missing
 * @returns the handler for `get`, so that it can also answer requests on direct connections, which bypass libp2p
 */
export function serveBlocks(
  rpc: RpcEndpoint,
  blocks: Pick<ServedBlocks, 'find' | 'readAll'>,
  deniedTo: (peer: string) => DenyList,
  uplink: Pick<Uplink, 'admit' | 'messageBytes'>,
  getsPrivate: (peer: string) => boolean = () => true
): AnswerGet {
  const isAllowed = (peer: string, cid: CID): boolean => deniedTo(peer).block(cid) === 'allowed'
  const find = (peer: string, cid: CID, onlyPublic?: boolean): ServedBlock =>
    isAllowed(peer, cid) ? blocks.find(cid, onlyPublic || !getsPrivate(peer)) : { cid }

  const get: AnswerGet = async function* (peer, request, signal) {
    const plan = new AnswerPlan(request, (cid, onlyPublic) => find(peer, cid, onlyPublic))
    while (!plan.isDone) {
      const parts: Uint8Array[] = []
      plan.beginBatch(Math.min(MAX_BLOCK_BYTES, uplink.messageBytes(peer)))
      // Several levels of the DAG share a batch, so the children of a block have arrived when the receiver wants them.
      for (let level = plan.take(); level.length > 0; level = plan.take()) {
        for (const [at, read] of (await blocks.readAll(level, signal)).entries()) {
          const { cid } = level[at]!
          // The block may have been denied during the read.
          const bytes = isAllowed(peer, cid) ? read : undefined
          parts.push(...encodeRecord({ cid, bytes }))
          if (bytes !== undefined) plan.follow(cid, bytes)
        }
      }
      if (parts.length === 0) return
      await uplink.admit(peer, parts, signal)
      yield parts
      for (const part of parts) returnBlock(part)
    }
  }
  rpc.handle('get', async function* (request, { peer, signal }) {
    for await (const parts of get(peer, request, signal)) yield Buffer.concat(parts)
  })
  rpc.handle('has', (request, { peer }) =>
    Uint8Array.from(decodeCids(request), (cid) => (find(peer, cid).bytes === undefined ? 0 : 1))
  )
  return get
}

/** Chooses the blocks of one response: first the requested blocks, and then their descendants, level by level. */
class AnswerPlan {
  readonly #find: (cid: CID) => ServedBlock
  readonly #queue: CID[]
  readonly #requested: number
  /** The CIDs in the queue, encoded by `packCid`. Undefined unless descendants are wanted. */
  readonly #known: Set<string> | undefined
  #at = 0
  /** The bytes that are left for the response, and for the current batch. */
  #leftBytes: number
  #batch = { leftBytes: 0, isEmpty: true }
  #followedLinks = 0

  constructor(request: Uint8Array, find: (cid: CID, onlyPublic?: boolean) => ServedBlock) {
    const { cids, limitBytes, withBelow, onlyPublic } = decodeGet(request)
    this.#find = (cid) => find(cid, onlyPublic)
    this.#queue = cids
    this.#requested = cids.length
    this.#known = withBelow ? new Set(cids.map(packCid)) : undefined
    this.#leftBytes = limitBytes
  }

  get isDone(): boolean {
    return this.#at === this.#queue.length || this.#leftBytes <= 0
  }

  beginBatch(bytes: number): void {
    this.#batch = { leftBytes: bytes, isEmpty: true }
  }

  /** Takes the next blocks that fit into the batch. A larger block is a batch by itself. */
  take(): ServedBlock[] {
    const taken: ServedBlock[] = []
    for (; !this.isDone && this.#batch.leftBytes > 0; this.#at++) {
      const block = this.#find(this.#queue[this.#at]!)
      const size = RECORD_HEAD_BYTES + block.cid.bytes.length + (block.bytes ?? 0)
      if (this.#at === this.#requested) this.#leftBytes = Math.min(this.#leftBytes, BELOW.bytes)
      if (this.#at >= this.#requested && (block.bytes === undefined || size > this.#leftBytes)) continue
      if (size > this.#batch.leftBytes && !this.#batch.isEmpty) break
      this.#batch = { leftBytes: this.#batch.leftBytes - size, isEmpty: false }
      this.#leftBytes -= size
      taken.push(block)
    }
    return taken
  }

  /** Queues the children of a block that can have links themselves. */
  follow(parent: CID, bytes: Uint8Array): void {
    const known = this.#known
    if (known === undefined || isLeafCodec(parent) || this.#followedLinks >= BELOW.links || this.#leftBytes <= 0) return
    // An unknown codec or a malformed block is ignored here. The receiver reports the error.
    for (const packed of orUndefined(() => packedLinksOf(parent, bytes)) ?? []) {
      if (this.#followedLinks++ >= BELOW.links) return
      const link = known.has(packed) ? undefined : orUndefined(() => unpackCid(packed))
      known.add(packed)
      if (link !== undefined && !isLeafCodec(link) && inlineBytes(link) === undefined) this.#queue.push(link)
    }
  }
}
