/**
 * Answers block requests from trusted nodes and readers, over the block protocol. Created by `network.ts`;
 * `block-client.ts` sends the requests.
 *
 * The response also contains blocks below the requested ones if they have links themselves. Such blocks are small, and without them a deep
 * DAG would need one round trip for each level.
 */

import type { RpcEndpoint } from '@quorate/wire'
import type { CID } from 'multiformats/cid'
import { markOnlyUse, returnPiece } from '../../dag/block-buffers.ts'
import { blockKey, inlineBytes } from '../../dag/cids.ts'
import { isLeafCodec, linksOf } from '../../dag/links.ts'
import { decodeCids, encodeRecord } from './block-frames.ts'
import type { ServedBlocks } from './served-blocks.ts'

/** The size at which small blocks are sent as one message. */
const MESSAGE_BYTES = 256 * 1024
/** Limits the additional blocks of one response: their total size, and the number of links that are looked up. */
const AHEAD_BYTES = 256 * 1024
const AHEAD_BLOCKS = 1000
/** The most blocks of one response that are read at a time. */
const MESSAGE_BLOCKS = 128

export function serveBlocks(rpc: RpcEndpoint, blocks: ServedBlocks): void {
  rpc.handle('get', (request, { signal }) => answer(blocks, decodeCids(request), signal))
  rpc.handle('has', (request) => Uint8Array.from(decodeCids(request), (cid) => (blocks.has(cid) ? 1 : 0)))
}

async function* answer(blocks: ServedBlocks, cids: readonly CID[], signal: AbortSignal): AsyncGenerator<Uint8Array> {
  const known = new Set(cids.map(blockKey))
  let level: SizedBlock[] = cids.map((cid) => ({ cid, bytes: blocks.sizeOf(cid) }))
  let aheadBytes = 0
  let aheadCount = 0
  // The records of several levels share a message, so that they have arrived when the receiver wants them.
  let parts: Uint8Array[] = []
  let messageBytes = 0
  while (level.length > 0) {
    const below: SizedBlock[] = []
    for (const group of groupsOf(level)) {
      if (messageBytes > 0 && messageBytes + group.bytes > MESSAGE_BYTES) {
        yield joined(parts)
        parts = []
        messageBytes = 0
      }
      const records = await Promise.all(
        // A block that was stored after its size was looked up might not fit into the message.
        group.blocks.map(async ({ cid, bytes }) => ({
          cid,
          bytes: bytes === undefined ? bytes : await blocks.read(cid, signal)
        }))
      )
      for (const record of records) {
        for (const part of encodeRecord(record)) {
          parts.push(part)
          messageBytes += part.length
        }
        if (record.bytes === undefined) continue
        const links = aheadBytes > AHEAD_BYTES || aheadCount >= AHEAD_BLOCKS ? [] : nodesBelow(record.cid, record.bytes)
        // Links share the memory of their block.
        if (links.length === 0) markOnlyUse(record.bytes)
        for (const cid of links) {
          if (aheadBytes > AHEAD_BYTES || aheadCount++ >= AHEAD_BLOCKS) break
          const bytes = known.has(blockKey(cid)) ? undefined : blocks.sizeOf(cid)
          known.add(blockKey(cid))
          aheadBytes += bytes ?? 0
          if (bytes !== undefined && aheadBytes <= AHEAD_BYTES) below.push({ cid, bytes })
        }
      }
    }
    level = below
  }
  if (parts.length > 0) yield joined(parts)
}

/** Lets the next reads use the memory of the blocks. */
function joined(parts: readonly Uint8Array[]): Uint8Array {
  const message = Buffer.concat(parts)
  for (const part of parts) returnPiece(part)
  return message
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
  try {
    return linksOf(cid, bytes)
      .filter((link) => !isLeafCodec(link) && inlineBytes(link) === undefined)
      .slice(0, AHEAD_BLOCKS)
  } catch {
    // The codec is unknown or the block is malformed. The receiver handles this.
    return []
  }
}
