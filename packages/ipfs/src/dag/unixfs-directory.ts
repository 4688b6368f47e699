/**
 * Lists a directory, and finds a name in it. A large directory is *sharded*: it is a tree of blocks (a HAMT), in which
 * the hash of a name determines the path to its entry. If several links of a block have the same name, only the first
 * one counts.
 *
 * @see https://specs.ipfs.tech/unixfs/#dag-pb-hamtdirectory
 */

import { orUndefined } from '@quorate/base'
import type { CID } from 'multiformats/cid'
import { IpfsRequestError } from '../errors.ts'
import { hashOfName, labelOf, levelsOf, slotOf } from '../import/shards.ts'
import { unlimited } from './allowance.ts'
import { DAG_PB, unpackCid } from './cids.ts'
import { LinkStack } from './link-stack.ts'
import { PbNode } from './pb-node.ts'
import { UnixFsBlock } from './unixfs-block.ts'
import { type BlockSource, readNode } from './unixfs-node.ts'

const HASH_BITS = 64
const LINKS_PER_TURN = 1024
/** Maximum fanout of a sharded directory, the same as in Kubo. */
const MAX_BRANCHES = 1024

export interface DirectoryEntry {
  readonly name: string
  readonly cid: CID
  /** The size that the link declares. */
  readonly size: number
  /** For each block from the directory's root down to the entry, how many of its links have been visited. */
  readonly position: readonly number[]
}

/**
 * Yields the entries of a directory, with their exact names.
 *
 * @param after - the position of the entry after which to begin. Only the shards on the way to it are read to find it
 * @throws {IpfsRequestError} `bad-request` if the directory is malformed, or has no such position
 */
export async function* entriesOf(
  root: CID,
  blocks: BlockSource,
  signal: AbortSignal,
  after: readonly number[] = []
): AsyncGenerator<DirectoryEntry> {
  const { allowance = unlimited } = blocks
  const shards = new LinkStack(allowance)
  /** The blocks from the root down to the block that is being listed, each with the index of its next link. */
  const path: { readonly block: UnixFsBlock; at: number }[] = []
  const open = async (cid: CID): Promise<void> => {
    signal.throwIfAborted()
    if (path.length > HASH_BITS) throw refusal(`the shard ${cid} is deeper than a hash can lead`)
    const bytes = await blocks.read(cid)
    const block = orUndefined(() => new UnixFsBlock(cid, bytes))
    if (path.length > 0 && block?.kind !== 'shard') throw noShard(cid)
    if (block?.type !== 'directory') throw refusal(`${cid} is not a directory`)
    // In a valid directory no shard appears twice, because the hash of a name leads to exactly one place. Repeated
    // shards are refused, because with them a few blocks could form a practically endless listing.
    if (path.length > 0 && block.links.linkCount > 0 && !shards.see(cid))
      throw refusal(`the directory ${root} is not listed, because it has the shard ${cid} more than once`)
    block.links.dropRepeatedNames()
    path.push({ block, at: 0 })
    allowance.hold(block.links.memory)
  }
  try {
    await open(root)
    for (const [depth, at] of after.entries()) {
      const { block } = path[depth]!
      const isLast = depth === after.length - 1
      if (at < 1 || at > block.links.linkCount || isLast === (block.entryName(at - 1) === undefined))
        throw refusal(`the directory ${root} has no entry at ${after.join('.')}`)
      path[depth]!.at = at
      if (!isLast) await open(unpackCid(block.links.link(at - 1)))
    }
    for (let shard = path.at(-1); shard !== undefined; shard = path.at(-1)) {
      const { links } = shard.block
      const at = shard.at++
      if (at === links.linkCount) {
        allowance.hold(-path.pop()!.block.links.memory)
        continue
      }
      if (at % LINKS_PER_TURN === LINKS_PER_TURN - 1) await allowance.turn(0)
      const [cid, name] = [unpackCid(links.link(at)), shard.block.entryName(at)]
      if (name === undefined) await open(cid)
      else yield { cid, name, size: links.size(at), position: path.map((step) => step.at) }
    }
  } finally {
    for (const { block } of path) allowance.hold(-block.links.memory)
  }
}

/** Returns the CID of an entry, or undefined if there is no such entry or `directory` is something else. */
export async function findEntry(directory: CID, name: string, blocks: BlockSource): Promise<CID | undefined> {
  if (directory.code !== DAG_PB) return undefined
  const node = await readNode(blocks, directory)
  let link: string | undefined
  // As in Kubo, a path may also follow the named links of a DAG-PB node that is not UnixFS.
  if (node instanceof Uint8Array) link = orUndefined(() => new PbNode(node).linksByName().get(name))
  else if (node.type === 'directory')
    link =
      node.branches === undefined ? node.links.get(name) : await findInShards(name, node.links, node.branches, blocks)
  return link === undefined ? undefined : unpackCid(link)
}

/**
 * At each level, the next bits of the name's hash select a slot, such as `1F`. If the block has a link called `1F` plus
 * the name, that link is the entry. A link called only `1F` leads to the next level.
 */
async function findInShards(
  name: string,
  top: ReadonlyMap<string, string>,
  branches: number,
  blocks: BlockSource
): Promise<string | undefined> {
  if (!Number.isInteger(Math.log2(branches)) || branches < 2 || branches > MAX_BRANCHES)
    throw refusal(`a directory cannot have ${branches} branches`)
  const hash = await hashOfName(name)
  for (let links = top, depth = 0; depth < levelsOf(branches); depth++) {
    const label = labelOf(slotOf(hash, depth, branches), branches)
    const [entry, below] = [links.get(label + name), links.get(label)]
    if (entry !== undefined || below === undefined) return entry
    const shard = await readNode(blocks, unpackCid(below))
    if (shard instanceof Uint8Array || shard.type !== 'directory') throw noShard(unpackCid(below))
    links = shard.links
  }
  return undefined
}

const refusal = (message: string): IpfsRequestError => new IpfsRequestError(message, 'bad-request')
const noShard = (cid: CID): IpfsRequestError => refusal(`${cid} is linked as a shard of a directory, but is none`)
