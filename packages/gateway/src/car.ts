/**
 * Writes the blocks of a DAG as a CAR file, in depth-first order.
 *
 * @see https://ipld.io/specs/transport/car/carv1/
 */

import { BadRequestError } from '@quorate/client/api'
import { IpfsRequestError } from '@quorate/ipfs'
import {
  BLOCK_WORK,
  type BlockSource,
  blocksOfRange,
  carHeader,
  inlineBytes,
  LinkStack,
  markOnlyUse,
  NodeSet,
  packedLinksOf,
  sectionHead,
  UnixFsBlock,
  unlimited
} from '@quorate/ipfs/dag'
import type { CID } from 'multiformats/cid'
import { ReadAhead } from './read-ahead.ts'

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

export async function* carFile(content: CarContent, blocks: BlockSource): AsyncGenerator<Uint8Array> {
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
  yield carHeader(root)
  const onPath = new NodeSet()
  const isBlock = (cid: CID): boolean => withInlined || inlineBytes(cid) === undefined
  for (const cid of above)
    if (isBlock(cid) && !cid.equals(root) && onPath.add(cid)) yield* section(cid, await blocks.read(cid))
  const below =
    range === undefined ? blocksBelow(first, next, content, blocks) : blocksOfRange(root, range, blocks, hasDuplicates)
  for await (const [cid, bytes] of below)
    if (isBlock(cid) && (hasDuplicates || onPath.size === 0 || !onPath.has(cid))) yield* section(cid, bytes)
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
  blocks: BlockSource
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
      if (links !== 'none') next.pushPacked(links === 'all' ? packedLinksOf(cid, bytes) : shardsOf(cid, bytes))
    } catch (error) {
      failure = { error }
    }
    ahead?.fill(bytes.length)
    if (ahead !== undefined) markOnlyUse(bytes)
    yield [cid, bytes]
    if (failure !== undefined) throw failure.error
  }
}

/** Returns the links from one block of a large directory to its other blocks. */
function shardsOf(cid: CID, bytes: Uint8Array): string[] {
  const shard = new UnixFsBlock(cid, bytes)
  if (shard.kind !== 'shard') throw new Error(`${cid} is linked as a shard of a directory, but is none`)
  return shard.links.links().filter((_, at) => shard.entryName(at) === undefined)
}

function section(cid: CID, bytes: Uint8Array): Uint8Array[] {
  const parts = [sectionHead(cid, bytes), bytes]
  return bytes.length > MAX_COPIED_BYTES ? parts : [Buffer.concat(parts)]
}
