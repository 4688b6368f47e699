/**
 * Joins the blocks of an upload into *batches* on the main thread, and splits them again in the node's thread. A batch
 * is one buffer with the records of the block protocol (`exchange/block-frames.ts`). It crosses between the threads
 * without a copy, and the same bytes go on to the other holders. A large block is a batch by itself, so that it is not
 * copied at all.
 */

import type { BlockStream, IpfsBlock } from '../../connector.ts'
import { LARGE_BLOCK_BYTES } from '../../dag/block-buffers.ts'
import { packCid, parseCid, unpackCid } from '../../dag/cids.ts'
import { BlockQueue } from '../../import/block-queue.ts'
import { decodeRecords, encodeRecord, RECORD_HEAD_BYTES, type ReceivedRecord } from '../exchange/block-frames.ts'

export type BlockBatch = IpfsBlock | Pick<IpfsBlock, 'bytes' | 'isHashed' | 'isTransferable'>

/** A batch ends before it would exceed these limits. */
const BATCH = { bytes: 1024 * 1024, blocks: 1024 } as const
/** A record has one byte for the length of its CID. Only a CID that contains its block is longer. */
const MAX_CID_BYTES = 255
const ENDED = new Error('the upload has ended')

const packedCidOf = ({ cid, packedCid }: IpfsBlock): string => packedCid ?? packCid(parseCid(cid))

/** Joins the blocks that arrive in one turn of the event loop. They keep their order. */
export async function* batchesOf(source: BlockStream): AsyncGenerator<BlockBatch> {
  const queue = new BlockQueue()
  const fill = async (): Promise<void> => {
    for await (const item of source) await queue.push(item)
    queue.end()
  }
  fill().catch((error: unknown) => queue.fail(error))
  try {
    for await (const blocks of queue) yield* joinBlocks(blocks)
  } finally {
    queue.fail(ENDED)
  }
}

export function joinBlocks(blocks: readonly IpfsBlock[]): BlockBatch[] {
  const cids = blocks.map(packedCidOf)
  const isAlone = (at: number): boolean =>
    blocks[at]!.bytes.length >= LARGE_BLOCK_BYTES || cids[at]!.length > MAX_CID_BYTES
  const batches: BlockBatch[] = []
  for (let start = 0, end = 0; start < blocks.length; start = end) {
    let length = 0
    for (; end < Math.min(blocks.length, start + BATCH.blocks) && !isAlone(end); end++) {
      const more = RECORD_HEAD_BYTES + cids[end]!.length + blocks[end]!.bytes.length
      if (length + more > BATCH.bytes) break
      length += more
    }
    batches.push(end === start ? blocks[end++]! : encode(blocks.slice(start, end), cids.slice(start, end), length))
  }
  return batches
}

function encode(blocks: readonly IpfsBlock[], cids: readonly string[], length: number): BlockBatch {
  const batch = Buffer.allocUnsafeSlow(length)
  let at = 0
  blocks.forEach(({ bytes }, index) => {
    at = batch.writeUInt8(cids[index]!.length, at)
    at = batch.writeUInt32LE(bytes.length + 1, at + batch.write(cids[index]!, at, 'latin1'))
    batch.set(bytes, at)
    at += bytes.length
  })
  return { bytes: batch, isHashed: blocks.every(({ isHashed }) => isHashed), isTransferable: true }
}

export function recordsOf(batch: BlockBatch): ReceivedRecord[] {
  if (!('cid' in batch)) return decodeRecords(batch.bytes)
  const packedCid = packedCidOf(batch)
  const record = { cid: unpackCid(packedCid), bytes: batch.bytes }
  return [{ ...record, packedCid, parts: encodeRecord(record) }]
}
