/**
 * Answers block requests from trusted nodes and readers, over the block protocol. Created by `network.ts`;
 * `block-client.ts` sends the requests.
 *
 * The response also contains blocks below the requested ones if they have links themselves. Such blocks are small, and without them a deep
 * DAG would need one round trip for each level.
 */

import { orUndefined } from '@quorate/base'
import type { RpcEndpoint } from '@quorate/wire'
import type { CID } from 'multiformats/cid'
import { markOnlyUse, returnPiece } from '../../dag/block-buffers.ts'
import { blockKey, inlineBytes } from '../../dag/cids.ts'
import { isLeafCodec, linksOf } from '../../dag/links.ts'
import type { DenyList } from '../../deny/deny-list.ts'
import { decodeCids, encodeRecord } from './block-frames.ts'
import type { ServedBlocks } from './served-blocks.ts'

/** The size at which small blocks are sent as one message. */
const MESSAGE_BYTES = 256 * 1024
/** Limits the additional blocks of one response: their total size, and the number of links that are looked up. */
const AHEAD_BYTES = 256 * 1024
const AHEAD_BLOCKS = 1000
/** The most blocks of one response that are read at a time. */
const MESSAGE_BLOCKS = 128

type Served = Pick<ServedBlocks, 'has' | 'sizeOf' | 'readAll'>

/** Yields the parts of each message. Their memory is used again when the next one is asked for. */
export type AnswerGet = (peer: string, request: Uint8Array, signal: AbortSignal) => AsyncIterable<readonly Uint8Array[]>

/** @param deniedTo - the blocks that count as missing for a node */
export function serveBlocks(rpc: RpcEndpoint, all: Served, deniedTo: (peer: string) => DenyList): AnswerGet {
  const servedTo = (peer: string): Served => {
    const isAllowed = (cid: CID): boolean => deniedTo(peer).block(cid) === 'allowed'
    return {
      has: (cid) => isAllowed(cid) && all.has(cid),
      sizeOf: (cid) => (isAllowed(cid) ? all.sizeOf(cid) : undefined),
      // A slow reader may have asked before the block was denied.
      readAll: async (cids, signal) =>
        (await all.readAll(cids, signal)).map((bytes, at) => (isAllowed(cids[at]!) ? bytes : undefined))
    }
  }
  const get: AnswerGet = (peer, request, signal) => answer(servedTo(peer), decodeCids(request), signal)
  rpc.handle('get', (request, { peer, signal }) => joined(get(peer, request, signal)))
  rpc.handle('has', (request, { peer }) => {
    const { has } = servedTo(peer)
    return Uint8Array.from(decodeCids(request), (cid) => (has(cid) ? 1 : 0))
  })
  return get
}

async function* answer(blocks: Served, cids: readonly CID[], signal: AbortSignal): AsyncGenerator<Uint8Array[]> {
  const ahead = new BlocksAhead(blocks, cids)
  // The records of several levels share a message, so that they have arrived when the receiver wants them.
  const parts: Uint8Array[] = []
  let messageBytes = 0
  for (const group of ahead.groups()) {
    if (messageBytes > 0 && messageBytes + group.bytes > MESSAGE_BYTES) {
      yield* lent(parts.splice(0))
      messageBytes = 0
    }
    // A block that was stored after its size was looked up might not fit into the message.
    const present = group.blocks.flatMap(({ cid, bytes }) => (bytes === undefined ? [] : cid))
    const read = (await blocks.readAll(present, signal)).values()
    for (const { cid, bytes } of group.blocks) {
      const record = { cid, bytes: bytes === undefined ? undefined : read.next().value }
      for (const part of encodeRecord(record)) {
        parts.push(part)
        messageBytes += part.length
      }
      if (record.bytes !== undefined) ahead.follow(record.cid, record.bytes)
    }
  }
  if (parts.length > 0) yield* lent(parts)
}

/** Lets the next reads use the memory of the blocks. */
function* lent(parts: Uint8Array[]): Generator<Uint8Array[]> {
  yield parts
  for (const part of parts) returnPiece(part)
}

async function* joined(messages: AsyncIterable<readonly Uint8Array[]>): AsyncGenerator<Uint8Array> {
  for await (const parts of messages) yield Buffer.concat(parts)
}

/** The blocks of one response: the requested ones, and then level by level those below them. */
class BlocksAhead {
  readonly #blocks: Served
  readonly #known: Set<string>
  readonly #nextLevel: SizedBlock[]
  #bytes = 0
  #count = 0

  constructor(blocks: Served, requested: readonly CID[]) {
    this.#blocks = blocks
    this.#known = new Set(requested.map(blockKey))
    this.#nextLevel = requested.map((cid) => ({ cid, bytes: blocks.sizeOf(cid) }))
  }

  *groups(): ReturnType<typeof groupsOf> {
    while (this.#nextLevel.length > 0) yield* groupsOf(this.#nextLevel.splice(0))
  }

  /** Adds the nodes below a block to the next level, as far as the limits allow. */
  follow(parent: CID, data: Uint8Array): void {
    const links = this.#bytes > AHEAD_BYTES || this.#count >= AHEAD_BLOCKS ? [] : nodesBelow(parent, data)
    // Links share the memory of their block.
    if (links.length === 0) markOnlyUse(data)
    for (const cid of links) {
      if (this.#bytes > AHEAD_BYTES || this.#count++ >= AHEAD_BLOCKS) break
      const bytes = this.#known.has(blockKey(cid)) ? undefined : this.#blocks.sizeOf(cid)
      this.#known.add(blockKey(cid))
      this.#bytes += bytes ?? 0
      if (bytes !== undefined && this.#bytes <= AHEAD_BYTES) this.#nextLevel.push({ cid, bytes })
    }
  }
}

interface SizedBlock {
  readonly cid: CID
  /** Undefined if the block is missing. */
  readonly bytes: number | undefined
}

/** Each group is one block, or fits into a message. */
function* groupsOf(blocks: readonly SizedBlock[]): Generator<{ blocks: SizedBlock[]; bytes: number }> {
  let group = { blocks: [] as SizedBlock[], bytes: 0 }
  for (const block of blocks) {
    const { bytes = 0 } = block
    const count = group.blocks.length
    if (count >= MESSAGE_BLOCKS || (count > 0 && group.bytes + bytes > MESSAGE_BYTES)) {
      yield group
      group = { blocks: [], bytes: 0 }
    }
    group.blocks.push(block)
    group.bytes += bytes
  }
  yield group
}

/** Returns the links to blocks that may have links themselves. */
function nodesBelow(cid: CID, bytes: Uint8Array): CID[] {
  if (isLeafCodec(cid)) return []
  // If the codec is unknown or the block is malformed, the receiver handles this.
  const isNode = (link: CID): boolean => !isLeafCodec(link) && inlineBytes(link) === undefined
  return orUndefined(() => linksOf(cid, bytes).filter(isNode).slice(0, AHEAD_BLOCKS)) ?? []
}
