/**
 * Writes the blocks of a DAG as a CAR file, in depth-first order.
 *
 * @see https://ipld.io/specs/transport/car/carv1/
 */

import { encode as encodeCbor } from '@ipld/dag-cbor'
import { ByteWriter } from '@quorate/base'
import {
  BLOCK_WORK,
  inlineBytes,
  LinkStack,
  NodeSet,
  PbNode,
  packedLinksOf,
  type ReadableBlocks,
  unlimited
} from '@quorate/ipfs/dag'
import type { CID } from 'multiformats/cid'
import { loadUnixfs } from './walk.ts'

/** Skipping so many links to blocks that were written takes about as long as reading a block. */
const SKIPS_PER_BLOCK = 16
const SKIPS_PER_TURN = 1024
/** A larger block is not copied behind its CID. */
const MAX_COPIED_BYTES = 32 * 1024

export interface CarContent {
  readonly root: CID
  /** The blocks through which the path leads to the root, with the shards of large directories. */
  readonly above: readonly CID[]
  /** Which links are followed. `shards`: those that lead to the other blocks of a sharded directory. */
  readonly links: 'all' | 'shards' | 'none'
  /** Only the blocks that hold these bytes of the file. */
  readonly bytes?: { readonly start: number; readonly length: number } | undefined
  /** Whether a block is written each time that a link leads to it. @default false */
  readonly hasDuplicates?: boolean
  /** Whether inlined nodes are written as blocks too. Kubo's `dag export` does that, and its gateway does not. @default false */
  readonly withInlined?: boolean
}

export async function* carFile(content: CarContent, blocks: ReadableBlocks): AsyncGenerator<Uint8Array> {
  const { root, above, bytes: range, withInlined = false, hasDuplicates = false } = content
  // If the first block cannot be read, there is no answer that could break off.
  await blocks.read(above[0] ?? root)
  yield* section(new Uint8Array(), encodeCbor({ version: 1, roots: [root] }))
  const onPath = new NodeSet()
  const isBlock = (cid: CID): boolean => withInlined || inlineBytes(cid) === undefined
  for (const cid of above)
    if (isBlock(cid) && !cid.equals(root) && onPath.add(cid)) yield* section(cid.bytes, await blocks.read(cid))
  const { blocksOfRange } = await loadUnixfs()
  const below = range === undefined ? blocksBelow(content, blocks) : blocksOfRange(root, range, blocks, hasDuplicates)
  for await (const [cid, bytes] of below)
    if (isBlock(cid) && (hasDuplicates || onPath.size === 0 || !onPath.has(cid))) yield* section(cid.bytes, bytes)
}

/** Yields inlined nodes like all others, because they can link to blocks that are not inlined. */
async function* blocksBelow(
  { root, links, hasDuplicates }: CarContent,
  { read, allowance = unlimited }: ReadableBlocks
): AsyncGenerator<readonly [CID, Uint8Array]> {
  const next = new LinkStack(allowance)
  let skipCount = 0
  for (let cid: CID | undefined = root; cid !== undefined; cid = next.pop()) {
    if (!hasDuplicates && !next.see(cid)) {
      if (++skipCount % SKIPS_PER_TURN === 0) await allowance.turn((SKIPS_PER_TURN / SKIPS_PER_BLOCK) * BLOCK_WORK)
      continue
    }
    const bytes = await read(cid)
    // Decoding belongs to the turn of the read. A block that is malformed is still written.
    let failure: { readonly error: unknown } | undefined
    try {
      if (links !== 'none') next.pushPacked(links === 'all' ? packedLinksOf(cid, bytes) : await shardsOf(bytes))
    } catch (error) {
      failure = { error }
    }
    yield [cid, bytes]
    if (failure !== undefined) throw failure.error
  }
}

/** The name of a link to a shard is only the number of its branch. That of an entry goes on. */
async function shardsOf(shard: Uint8Array): Promise<string[]> {
  const { UnixFS } = await import('ipfs-unixfs')
  const node = new PbNode(shard)
  const { fanout } = UnixFS.unmarshal(node.data ?? new Uint8Array())
  if (fanout === undefined) throw new Error('a shard of the directory does not say how many branches it has')
  const digits = (fanout - 1n).toString(16).length
  return node.links().filter((_, at) => node.name(at)?.length === digits)
}

/** One part of the file, after its length as a varint. */
function section(cid: Uint8Array, bytes: Uint8Array): Uint8Array[] {
  const head = [new ByteWriter(8).varint(cid.length + bytes.length).finish(), cid]
  return bytes.length > MAX_COPIED_BYTES ? [Buffer.concat(head), bytes] : [Buffer.concat([...head, bytes])]
}
