/**
 * Splits the blocks of an upload into batches, and encodes each batch as a CAR archive
 * (https://ipld.io/specs/transport/car/carv1/) for one `dag/import` request. That request makes Kubo store each block
 * under exactly the CID that it was given. Called by `upload-pins.ts` and `kubo-connector.ts`.
 *
 * Batches are used for two reasons. A single request for the whole upload could exceed its timeout. And an upload that
 * is interrupted does not leave a half-sent request behind.
 *
 * Kubo pins the root of an archive before a garbage collection can begin. The blocks of a batch have no common root,
 * however, because most of their parents come in later batches. Each batch therefore gets an artificial root: a list
 * with a link to each of its blocks. The links use the codec `raw`, so that Kubo does not follow the links inside those
 * blocks.
 */

import { randomBytes } from 'node:crypto'
import { decode, encode } from '@ipld/dag-cbor'
import { batchesOf, orUndefined } from '@quorate/base'
import { CID } from 'multiformats/cid'
import * as Digest from 'multiformats/hashes/digest'
import type { IpfsBlock } from '../connector.ts'
import { carHeader, sectionHead } from '../dag/car.ts'
import { DAG_CBOR, hashFunctionOf, IDENTITY, inlineBytes, parseCid, RAW, SHA2_256 } from '../dag/cids.ts'
import type { CidString } from '../types.ts'

/** A batch ends when it reaches this size. Its last block may exceed the limit, but a block has at most 2 MiB. */
const BATCH_BYTES = 8 * 1024 * 1024
const BATCH_BLOCKS = 4096

/** Groups blocks into batches, keeping their order. No batch is empty. */
export const inBatches = (blocks: AsyncIterable<IpfsBlock>): AsyncGenerator<readonly IpfsBlock[]> =>
  batchesOf(blocks, { count: BATCH_BLOCKS, bytes: BATCH_BYTES }, (block) => block.bytes.byteLength)

/** The marker at the start of each batch's root, by which `uploadTime` recognizes such a root. */
const MARK = 'quorate upload'
/** The prefix that all identity CIDs with the codec DAG-CBOR have in their string form. */
const INLINE_CBOR = 'bafyqa'

/**
 * Adds an artificial root to a batch. Pinning that root protects all blocks of the batch from garbage collection. The
 * root contains random bytes, so no two batches have the same root.
 *
 * @param others - further CIDs that the pin of the root should protect
 */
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
  // The root is an identity CID, which contains its own data. `uploadTime` can therefore read the timestamp without
  // fetching a block.
  const root = CID.createV1(DAG_CBOR, Digest.create(IDENTITY, encode([MARK, Date.now(), randomBytes(8), list])))
  return { root: root.toString(), blocks: [...batch, { cid: list.toString(), bytes }] }
}

/**
 * Returns the time at which the root of a batch was created, in ms since 1970. Returns undefined if the CID is not such
 * a root.
 */
export function uploadTime(root: CidString): number | undefined {
  if (!root.startsWith(INLINE_CBOR)) return undefined
  return orUndefined(() => {
    const [mark, timeMs] = decode<unknown[]>(parseCid(root).multihash.digest)
    return mark === MARK && typeof timeMs === 'number' ? timeMs : undefined
  })
}

/**
 * Encodes blocks as a CAR archive.
 *
 * @param root - the root in the archive's header. It defaults to the first block, because the format requires a root
 */
export function archiveOf(batch: readonly IpfsBlock[], root = batch[0]!.cid): Uint8Array {
  const sections = batch.flatMap(({ cid, bytes }) => [sectionHead(parseCid(cid), bytes), bytes])
  return Buffer.concat([carHeader(parseCid(root)), ...sections])
}
