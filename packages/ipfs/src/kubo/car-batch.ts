/**
 * Blocks as CAR archives (https://ipld.io/specs/transport/car/carv1/), one for each request `dag/import`, by which Kubo keeps each block under the CID
 * that it was given. Batches, because a request that lasts as long as an upload would run into its timeout, and because an
 * upload that breaks off then leaves no request half made. Called by `upload-pins.ts` and `kubo-connector.ts`.
 *
 * Kubo pins the root of an archive before a garbage collection can begin. The blocks of a batch have no common root, because most of their parents come
 * later. So each batch gets one: a list that links to every block as raw bytes, without the blocks below it.
 */

import { randomBytes } from 'node:crypto'
import * as CarBufferWriter from '@ipld/car/buffer-writer'
import { decode, encode } from '@ipld/dag-cbor'
import { orUndefined } from '@quorate/base'
import { CID } from 'multiformats/cid'
import * as Digest from 'multiformats/hashes/digest'
import type { IpfsBlock } from '../connector.ts'
import { DAG_CBOR, hashFunctionOf, IDENTITY, inlineBytes, parseCid, RAW, SHA2_256 } from '../dag/cids.ts'
import type { CidString } from '../types.ts'

/** A block has at most 2 MiB. */
const BATCH_BYTES = 8 * 1024 * 1024
const BATCH_BLOCKS = 4096

/** In their order; none is empty. */
export async function* inBatches(blocks: AsyncIterable<IpfsBlock>): AsyncGenerator<readonly IpfsBlock[]> {
  let batch: IpfsBlock[] = []
  let bytes = 0
  for await (const block of blocks) {
    batch.push(block)
    bytes += block.bytes.byteLength
    if (bytes < BATCH_BYTES && batch.length < BATCH_BLOCKS) continue
    yield batch
    batch = []
    bytes = 0
  }
  if (batch.length > 0) yield batch
}

/** Begins the root of each batch. */
const MARK = 'quorate upload'
/** Begins all identity CIDs of DAG-CBOR. */
const INLINE_CBOR = 'bafyqa'

/** The blocks, and a root whose pin keeps all of them. No other batch has the same root. @param others - further links of the root */
export function withRoot(
  batch: readonly IpfsBlock[],
  others: readonly CID[] = []
): { root: CidString; blocks: readonly IpfsBlock[] } {
  const links = batch
    .map(({ cid }) => parseCid(cid))
    .filter((cid) => inlineBytes(cid) === undefined)
    .map(({ multihash }) => CID.createV1(RAW, multihash))
  const bytes = encode([...links, ...others])
  const list = CID.createV1(DAG_CBOR, Digest.create(SHA2_256, hashFunctionOf(SHA2_256)!.digest(bytes)))
  // An identity CID, so that `uploadTime` can read it without a block.
  const root = CID.createV1(DAG_CBOR, Digest.create(IDENTITY, encode([MARK, Date.now(), randomBytes(8), list])))
  return { root: root.toString(), blocks: [...batch, { cid: list.toString(), bytes }] }
}

/** When this root was made, in ms since 1970; undefined if it is not the root of a batch. */
export function uploadTime(root: CidString): number | undefined {
  if (!root.startsWith(INLINE_CBOR)) return undefined
  return orUndefined(() => {
    const [mark, timeMs] = decode<unknown[]>(parseCid(root).multihash.digest)
    return mark === MARK && typeof timeMs === 'number' ? timeMs : undefined
  })
}

/** @param root - the format requires one */
export function archiveOf(batch: readonly IpfsBlock[], root = batch[0]!.cid): Uint8Array {
  const blocks = batch.map(({ cid, bytes }) => ({ cid: parseCid(cid), bytes }))
  const roots = [parseCid(root)]
  const length = blocks.reduce(
    (sum, block) => sum + CarBufferWriter.blockLength(block),
    CarBufferWriter.headerLength({ roots })
  )
  const writer = CarBufferWriter.createWriter(new ArrayBuffer(length), { roots })
  for (const block of blocks) writer.write(block)
  return writer.close()
}
