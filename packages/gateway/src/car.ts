/**
 * Writes the blocks of a DAG as a CAR file, in depth-first order.
 *
 * @see https://ipld.io/specs/transport/car/carv1/
 */

import { encode as encodeCbor } from '@ipld/dag-cbor'
import { ByteWriter } from '@quorate/base'
import { BadRequestError } from '@quorate/client/api'
import { IpfsRequestError } from '@quorate/ipfs'
import {
  BLOCK_WORK,
  inlineBytes,
  LinkStack,
  markOnlyUse,
  NodeSet,
  PbNode,
  packedLinksOf,
  type ReadableBlocks,
  unlimited
} from '@quorate/ipfs/dag'
import type { CID } from 'multiformats/cid'
import { ReadAhead } from './read-ahead.ts'
import { loadUnixfs } from './walk.ts'

/**
 * Skipping this many links to blocks that were already written takes about as long as reading one block. The read
 * budget is charged for skipped links at this rate.
 */
const SKIPS_PER_BLOCK = 16
const SKIPS_PER_TURN = 1024
/**
 * A block up to this size is copied into one buffer together with its length and CID. A larger block is yielded
 * separately, to avoid the copy.
 */
const MAX_COPIED_BYTES = 32 * 1024

/** Selects the blocks to put in a CAR file. */
export interface CarContent {
  readonly root: CID
  /**
   * The blocks that were read to resolve the requested path to `root`, including the shards of large directories. They
   * are written first.
   */
  readonly above: readonly CID[]
  /**
   * Which links to follow from the root. `shards` is for a large directory that is spread over several blocks (a
   * sharded directory). It follows the links between those blocks, but not the links to the directory's entries.
   */
  readonly links: 'all' | 'shards' | 'none'
  /** If set, only the blocks that contain this byte range of the file are written. */
  readonly bytes?: { readonly start: number; readonly length: number } | undefined
  /** Whether a block is written again for every link that points to it. @default false */
  readonly hasDuplicates?: boolean
  /**
   * The indexes of the links that lead from `root` to the first block to write. All earlier blocks are left out, also
   * those of `above`. It is meant for `links: 'all'` with `hasDuplicates`, and lets a client continue a download.
   */
  readonly from?: readonly number[] | undefined
  /**
   * Whether to also write blocks that are inlined in their CID. Kubo's `dag export` writes them, but its gateway does
   * not.
   *
   * @default false
   */
  readonly withInlined?: boolean
  /** Whether to read the next blocks while one is being sent. That is faster, but needs more memory. @default false */
  readonly readsAhead?: boolean
  /** Whether a missing block below the root is left out, instead of being an error. @default false */
  readonly skipsMissing?: boolean
}

export async function* carFile(content: CarContent, blocks: ReadableBlocks): AsyncGenerator<Uint8Array> {
  const { root, from = [], bytes: range, withInlined = false, hasDuplicates = false } = content
  const above = from.length > 0 ? [] : content.above
  const next = new LinkStack(blocks.allowance ?? unlimited)
  let first = root
  for (const index of from) {
    const links = packedLinksOf(first, await blocks.read(first))
    if (index >= links.length) throw new BadRequestError(`parameter from invalid: ${first} has no link ${index}`)
    next.pushPacked(links.slice(index))
    first = next.pop()!
  }
  // Read the first block before yielding anything. If it is unavailable, the caller then gets a proper error instead of
  // a truncated response.
  await blocks.read(above[0] ?? first)
  yield* section(new Uint8Array(), encodeCbor({ version: 1, roots: [root] }))
  const onPath = new NodeSet()
  const isBlock = (cid: CID): boolean => withInlined || inlineBytes(cid) === undefined
  for (const cid of above)
    if (isBlock(cid) && !cid.equals(root) && onPath.add(cid)) yield* section(cid.bytes, await blocks.read(cid))
  const { blocksOfRange } = await loadUnixfs()
  const below =
    range === undefined ? blocksBelow(first, next, content, blocks) : blocksOfRange(root, range, blocks, hasDuplicates)
  for await (const [cid, bytes] of below)
    if (isBlock(cid) && (hasDuplicates || onPath.size === 0 || !onPath.has(cid))) yield* section(cid.bytes, bytes)
}

/**
 * Yields the blocks of the DAG in depth-first order. Blocks that are inlined in their CID are traversed too, because
 * they can link to ordinary blocks.
 *
 * @param next - the links to follow after `first` and the blocks below it
 */
async function* blocksBelow(
  first: CID,
  next: LinkStack,
  { links, hasDuplicates, readsAhead, skipsMissing }: CarContent,
  blocks: ReadableBlocks
): AsyncGenerator<readonly [CID, Uint8Array]> {
  const { read, allowance = unlimited } = blocks
  const ahead = readsAhead ? new ReadAhead(next, blocks) : undefined
  let skipCount = 0
  for (let cid: CID | undefined = first; cid !== undefined; cid = next.pop()) {
    const reading = ahead?.take()
    if (!hasDuplicates && !next.see(cid)) {
      if (++skipCount % SKIPS_PER_TURN === 0) await allowance.turn((SKIPS_PER_TURN / SKIPS_PER_BLOCK) * BLOCK_WORK)
      continue
    }
    let bytes: Uint8Array
    try {
      bytes = await (reading ?? read(cid))
    } catch (error) {
      if (skipsMissing && error instanceof IpfsRequestError && error.code === 'not-found') continue
      throw error
    }
    // The block may have been denied since it was read.
    if (reading !== undefined) blocks.guard?.check(cid)
    // Decode the links before yielding the block, so that decoding happens in the same event loop turn as the read. If
    // the block is malformed, it is still yielded, and the error is thrown afterwards.
    let failure: { readonly error: unknown } | undefined
    try {
      if (links !== 'none') next.pushPacked(links === 'all' ? packedLinksOf(cid, bytes) : await shardsOf(bytes))
    } catch (error) {
      failure = { error }
    }
    ahead?.fill(bytes.length)
    if (ahead !== undefined) markOnlyUse(bytes)
    yield [cid, bytes]
    if (failure !== undefined) throw failure.error
  }
}

/**
 * A large directory is spread over a tree of blocks, called its shards. This function returns the links from one such
 * block to its child shards. The name of such a link is just a branch number. In a link to a directory entry, the
 * entry's name follows that number.
 */
async function shardsOf(shard: Uint8Array): Promise<string[]> {
  const { UnixFS } = await import('ipfs-unixfs')
  const node = new PbNode(shard)
  const { fanout } = UnixFS.unmarshal(node.data ?? new Uint8Array())
  if (fanout === undefined) throw new Error('a shard of the directory does not say how many branches it has')
  const digits = (fanout - 1n).toString(16).length
  return node.links().filter((_, at) => node.name(at)?.length === digits)
}

/** Encodes one section of a CAR file: its length as a varint, then the CID and the bytes. */
function section(cid: Uint8Array, bytes: Uint8Array): Uint8Array[] {
  const head = [new ByteWriter(8).varint(cid.length + bytes.length).finish(), cid]
  return bytes.length > MAX_COPIED_BYTES ? [Buffer.concat(head), bytes] : [Buffer.concat([...head, bytes])]
}
