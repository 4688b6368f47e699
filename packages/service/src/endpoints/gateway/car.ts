/**
 * Writes the blocks of a DAG as a CAR file, in depth-first order.
 *
 * @see https://ipld.io/specs/transport/car/carv1/
 */

import { encode as encodeCbor } from '@ipld/dag-cbor'
import { decode as decodePb } from '@ipld/dag-pb'
import { ByteWriter } from '@quorate/base'
import { contentOf, inlineBytes, linksOf, NodeSet } from '@quorate/ipfs/dag'
import type { UnixFSEntry } from 'ipfs-unixfs-exporter'
import type { CID } from 'multiformats/cid'

/** Links in memory, about 200 MB. Only a DAG that was made for an attack has so many in one branch. */
const MAX_LINKS = 1_000_000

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

type Read = (cid: CID) => Promise<Uint8Array>

export async function* carFile(content: CarContent, read: Read): AsyncGenerator<Uint8Array> {
  const { root, above, bytes: range, withInlined = false, hasDuplicates = false } = content
  // If the first block cannot be read, there is no answer that could break off.
  await read(above[0] ?? root)
  yield section(encodeCbor({ version: 1, roots: [root] }))
  const written = new NodeSet()
  const isBlock = (cid: CID): boolean => withInlined || inlineBytes(cid) === undefined
  for (const cid of above)
    if (isBlock(cid) && !cid.equals(root) && written.add(cid)) yield section(cid.bytes, await read(cid))
  for await (const [cid, bytes] of range === undefined ? blocksBelow(content, read) : blocksOfRange(root, range, read))
    if (isBlock(cid) && (hasDuplicates || written.add(cid))) yield section(cid.bytes, bytes)
}

/** Yields inlined nodes like all others, because they can link to blocks that are not inlined. */
async function* blocksBelow(
  { root, links, hasDuplicates }: CarContent,
  read: Read
): AsyncGenerator<readonly [CID, Uint8Array]> {
  const seen = new NodeSet()
  const next = [root]
  for (let cid = next.pop(); cid !== undefined; cid = next.pop()) {
    if (!hasDuplicates && !seen.add(cid)) continue
    const bytes = await read(cid)
    yield [cid, bytes]
    if (links === 'none') return
    for (const link of (links === 'all' ? linksOf(cid, bytes) : await shardsOf(bytes)).reverse()) next.push(link)
    if (next.length > MAX_LINKS) throw new Error(`the DAG of ${root} has more than ${MAX_LINKS} links in one branch`)
  }
}

/** The name of a link to a shard is only the number of its branch. That of an entry goes on. */
async function shardsOf(shard: Uint8Array): Promise<CID[]> {
  const { UnixFS } = await import('ipfs-unixfs')
  const { Data = new Uint8Array(), Links } = decodePb(shard)
  const { fanout } = UnixFS.unmarshal(Data)
  if (fanout === undefined) throw new Error('a shard of the directory does not say how many branches it has')
  const digits = (fanout - 1n).toString(16).length
  return Links.filter(({ Name }) => Name?.length === digits).map(({ Hash }) => Hash)
}

/** Reads a part of a file, and yields the blocks that this needed. */
async function* blocksOfRange(
  root: CID,
  { start, length }: { start: number; length: number },
  read: Read
): AsyncGenerator<readonly [CID, Uint8Array]> {
  const { exporter } = await import('@quorate/ipfs/unixfs')
  const needed: [CID, Uint8Array][] = []
  const entry: UnixFSEntry = await exporter(root, {
    async *get(cid) {
      const bytes = await read(cid)
      needed.push([cid, bytes])
      yield bytes
    }
  })
  if (length > 0 && entry.type !== 'directory' && entry.type !== 'object') {
    // One block after the other, so that their order is that of the file.
    for await (const _ of contentOf(entry, { offset: start, length, inOrder: true })) yield* needed.splice(0)
  }
  yield* needed
}

/** One part of the file, after its length as a varint. */
function section(...parts: readonly Uint8Array[]): Uint8Array {
  const length = parts.reduce((sum, part) => sum + part.length, 0)
  return Buffer.concat([new ByteWriter(8).varint(length).finish(), ...parts])
}
