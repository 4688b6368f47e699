/**
 * Answers requests of the block protocol from the nodes that may read from this node. Created by `network.ts`.
 * `block-client.ts` sends the requests.
 *
 * A response also contains blocks that were not requested: those descendants of the requested blocks that can have
 * links themselves. Such inner blocks of a DAG are small, and sending them in advance saves one round trip for each
 * level of a deep DAG.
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
import type { Uplink } from './uplink.ts'

/** Small blocks are combined into messages of up to this size. */
const MESSAGE_BYTES = 256 * 1024
/**
 * A response includes descendants of the requested blocks in advance. `AHEAD_BYTES` limits their total size, and
 * `AHEAD_BLOCKS` limits the number of links that are followed to find them.
 */
const AHEAD_BYTES = 256 * 1024
const AHEAD_BLOCKS = 1000
/** Maximum number of blocks that one response reads from disk at a time. */
const MESSAGE_BLOCKS = 128

type Served = Pick<ServedBlocks, 'has' | 'sizeOf' | 'readAll'>

/**
 * Answers a `get` request by yielding each message of the response as a list of parts. The buffers of a message are
 * reused as soon as the consumer asks for the next message.
 */
export type AnswerGet = (peer: string, request: Uint8Array, signal: AbortSignal) => AsyncIterable<readonly Uint8Array[]>

/**
 * Registers the handlers for the calls `get` and `has`.
 *
 * @param deniedTo - returns the deny list that applies to a requesting node. Denied blocks are reported as missing.
 * @returns the handler for `get`, so that it can also answer requests on direct connections, which bypass libp2p
 */
export function serveBlocks(
  rpc: RpcEndpoint,
  all: Served,
  deniedTo: (peer: string) => DenyList,
  uplink: Uplink
): AnswerGet {
  const servedTo = (peer: string): Served => {
    const isAllowed = (cid: CID): boolean => deniedTo(peer).block(cid) === 'allowed'
    return {
      has: (cid) => isAllowed(cid) && all.has(cid),
      sizeOf: (cid) => (isAllowed(cid) ? all.sizeOf(cid) : undefined),
      // The deny list is checked after the read. A response to a slow node can take long, and a block may have been
      // denied since the request arrived.
      readAll: async (cids, signal) =>
        (await all.readAll(cids, signal)).map((bytes, at) => (isAllowed(cids[at]!) ? bytes : undefined))
    }
  }
  const get: AnswerGet = (peer, request, signal) =>
    answer(servedTo(peer), decodeCids(request), (parts) => uplink.admit(peer, parts, signal), signal)
  rpc.handle('get', (request, { peer, signal }) => joined(get(peer, request, signal)))
  rpc.handle('has', (request, { peer }) => {
    const { has } = servedTo(peer)
    return Uint8Array.from(decodeCids(request), (cid) => (has(cid) ? 1 : 0))
  })
  return get
}

async function* answer(
  blocks: Served,
  cids: readonly CID[],
  admit: (parts: readonly Uint8Array[]) => Promise<void>,
  signal: AbortSignal
): AsyncGenerator<Uint8Array[]> {
  const ahead = new BlocksAhead(blocks, cids)
  // Blocks from several levels of the DAG share a message. When the receiver has decoded a block and wants its
  // children, they have then already arrived.
  const parts: Uint8Array[] = []
  let messageBytes = 0
  for (const group of ahead.groups()) {
    if (messageBytes > 0 && messageBytes + group.bytes > MESSAGE_BYTES) {
      await admit(parts)
      yield* lent(parts.splice(0))
      messageBytes = 0
    }
    // The message was planned from the sizes of its blocks. A block that was missing then is not read, even if it has
    // been stored since, because it might not fit into the message.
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
  if (parts.length === 0) return
  await admit(parts)
  yield* lent(parts)
}

/** Yields one message, and then returns its buffers to the pool for later reads. */
function* lent(parts: Uint8Array[]): Generator<Uint8Array[]> {
  yield parts
  for (const part of parts) returnPiece(part)
}

async function* joined(messages: AsyncIterable<readonly Uint8Array[]>): AsyncGenerator<Uint8Array> {
  for await (const parts of messages) yield Buffer.concat(parts)
}

/** Plans the blocks of one response: first the requested blocks, and then their descendants, level by level. */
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

  /**
   * Schedules children of a block to be sent in the same response, although they were not requested. Only children that
   * can have links themselves are scheduled, and only within `AHEAD_BYTES` and `AHEAD_BLOCKS`.
   */
  follow(parent: CID, data: Uint8Array): void {
    const links = this.#bytes > AHEAD_BYTES || this.#count >= AHEAD_BLOCKS ? [] : nodesBelow(parent, data)
    // `markOnlyUse` allows the block's buffer to be reused after the block is sent. That is safe only if `links` is
    // empty, because each CID in `links` is a view into that buffer.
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
  /** The size of the block. Undefined if the block is missing. */
  readonly bytes: number | undefined
}

/** Splits blocks into groups. Each group either fits into one message or consists of a single large block. */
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

/** Returns the links of a block that point to blocks that can have links themselves. */
function nodesBelow(cid: CID, bytes: Uint8Array): CID[] {
  if (isLeafCodec(cid)) return []
  // An unknown codec or a malformed block is ignored here. The receiver reports the error.
  const isNode = (link: CID): boolean => !isLeafCodec(link) && inlineBytes(link) === undefined
  return orUndefined(() => linksOf(cid, bytes).filter(isNode).slice(0, AHEAD_BLOCKS)) ?? []
}
