/**
 * Answers block requests from trusted nodes and readers, over the block protocol. Created by `network.ts`;
 * `block-client.ts` sends the requests.
 *
 * The response also contains blocks below the requested ones if they have links themselves. Such blocks are small, and without them a deep
 * DAG would need one round trip for each level.
 */

import type { RpcEndpoint } from '@quorate/wire'
import type { CID } from 'multiformats/cid'
import { inlineBytes } from '../../dag/cids.ts'
import { isLeafCodec, linksOf } from '../../dag/links.ts'
import { type BlockRecord, decodeCids, encodeRecord } from './block-frames.ts'
import type { LocalBlocks } from './exchange.ts'

/** The size at which small blocks are sent as one message. */
const MESSAGE_BYTES = 256 * 1024
/** Limits the additional blocks of one response: their total size, and the number of links that are looked up. */
const AHEAD_BYTES = 256 * 1024
const AHEAD_BLOCKS = 1000

export function serveBlocks(rpc: RpcEndpoint, blocks: LocalBlocks): void {
  rpc.handle('get', (request) => answer(blocks, decodeCids(request)))
  rpc.handle('has', (request) => Uint8Array.from(decodeCids(request), (cid) => (blocks.has(cid) ? 1 : 0)))
}

async function* answer(blocks: LocalBlocks, cids: readonly CID[]): AsyncGenerator<Uint8Array> {
  let parts: Uint8Array[] = []
  let bytes = 0
  for (const record of records(blocks, cids)) {
    const length = record.bytes?.length ?? 0
    if (bytes > 0 && bytes + length > MESSAGE_BYTES) {
      yield Buffer.concat(parts)
      parts = []
      bytes = 0
    }
    for (const part of encodeRecord(record)) {
      parts.push(part)
      bytes += part.length
    }
  }
  if (parts.length > 0) yield Buffer.concat(parts)
}

function* records(blocks: LocalBlocks, cids: readonly CID[]): Generator<BlockRecord> {
  const sent = new Set(cids.map(String))
  const below: CID[] = []
  for (const cid of cids) {
    const bytes = blocks.get(cid)
    yield { cid, bytes }
    if (bytes !== undefined) below.push(...nodesBelow(cid, bytes))
  }
  let aheadBytes = 0
  for (let i = 0; i < below.length && i < AHEAD_BLOCKS; i++) {
    const cid = below[i] as CID
    const bytes = sent.has(cid.toString()) ? undefined : blocks.get(cid)
    if (bytes === undefined) continue
    aheadBytes += bytes.length
    if (aheadBytes > AHEAD_BYTES) return
    sent.add(cid.toString())
    yield { cid, bytes }
    below.push(...nodesBelow(cid, bytes))
  }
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
