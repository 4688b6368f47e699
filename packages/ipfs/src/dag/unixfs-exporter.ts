/**
 * `ipfs-unixfs-exporter`, which reads files and directories from blocks, with other functions for two things that it does not do safely. Import the library
 * only from here. One is reading the content of files (`unixfs-content.ts`). The other is finding names, above all in large directories.
 *
 * A large directory is a tree of blocks, in which the hash of a name leads to its entry. The library sorts all names that it sees into a tree of its own,
 * and never ends if two names have the same hash, or if the tree has no branches. Anybody can make such a directory, and it would stop the whole process.
 *
 * @see https://specs.ipfs.tech/unixfs/#dag-pb-hamtdirectory
 */

import { encode } from '@ipld/dag-pb'
import { murmur3128 } from '@multiformats/murmur3'
import { orUndefined, threadTurns } from '@quorate/base'
import { bytesOfName } from '@quorate/base/byte-names'
import {
  exporter as exportEntry,
  NotFoundError,
  NotUnixFSError,
  type ObjectNode,
  resolvers,
  type UnixFSDirectoryEntry,
  type UnixFSEntry,
  type WalkPathOptions,
  walkPath
} from 'ipfs-unixfs-exporter'
import type { CID } from 'multiformats/cid'
import { IpfsRequestError } from '../errors.ts'
import { TooCostlyError, unlimited } from './allowance.ts'
import { DAG_PB, RAW, unpackCid } from './cids.ts'
import type { OpenFile } from './file-content.ts'
import { hasIpldPaths } from './ipld-path.ts'
import { LinkStack } from './link-stack.ts'
import { PbNode } from './pb-node.ts'
import { only, readContent } from './unixfs-content.ts'
import { type BlockSource, fileNode, type NamedLinks, namedLinks, readBlock, readNode } from './unixfs-node.ts'

export { walkPath } from 'ipfs-unixfs-exporter'
export { blocksOfRange } from './range-blocks.ts'

/** The file or directory at a path. Its `node` has no links and a document is not decoded, because that takes many times the memory of the block. */
export async function exporter(
  path: string | CID,
  blocks: BlockSource,
  options: WalkPathOptions = {}
): Promise<UnixFSEntry> {
  if (typeof path !== 'string' && hasIpldPaths(path)) {
    const node = await readBlock(blocks, path)
    const name = path.toString()
    return { type: 'object', cid: path, name, path: name, object: undefined, node, size: BigInt(node.length) }
  }
  let last: { readonly node: PbNode; readonly bytes: number } | undefined
  const read = (cid: CID): Promise<Uint8Array> => readBlock(blocks, cid)
  /** The library reads only the block at the end of the path with this. It gets no links. */
  async function* get(cid: CID): AsyncGenerator<Uint8Array> {
    const block = await read(cid)
    if (cid.code !== DAG_PB) return yield block
    try {
      last = { node: new PbNode(block), bytes: block.length }
    } catch (error) {
      throw new NotUnixFSError((error as Error).message)
    }
    const { data, linkCount } = last.node
    yield linkCount === 0 ? block : encode({ ...(data && { Data: data }), Links: [] })
  }
  const entry = await exportEntry(path, { ...blocks, read, get } as BlockSource, options)
  if (entry.type === 'directory') {
    const { type, fanout = 0n } = entry.unixfs
    const digits = type === 'hamt-sharded-directory' ? (fanout - 1n).toString(16).length : 0
    const { cid, path: base } = entry
    entry.size = BigInt(last!.bytes)
    entry.entries = async function* ({ offset = 0, length = Number.POSITIVE_INFINITY, signal } = {}) {
      let at = 0
      for await (const found of entriesOf(cid, digits, blocks, signal)) {
        if (at++ >= offset) yield { ...found, path: `${base}/${found.name}` }
        if (at >= offset + length) return
      }
    }
  } else if (entry.type === 'file') {
    const node = fileNode(last!.node.links(), entry.unixfs)
    entry.unixfs.blockSizes = []
    entry.content = (range = {}) => readContent(entry.cid, node, blocks, range)
  }
  // The functions of the entry would keep the block.
  last = undefined
  return entry
}

/** The entries of a directory, with their exact names. @param digits - the length of the number before each name in a shard; 0 if there are no shards */
async function* entriesOf(
  root: CID,
  digits: number,
  blocks: BlockSource,
  signal: AbortSignal | undefined
): AsyncGenerator<Omit<UnixFSDirectoryEntry, 'path'>> {
  const { allowance = unlimited } = blocks
  const shards = new LinkStack(allowance)
  /** The blocks from the root to the current shard, each with the position of its next link. */
  const path: { readonly node: PbNode; at: number }[] = []
  const open = async (cid: CID): Promise<void> => {
    signal?.throwIfAborted()
    if (path.length > HASH_BITS)
      throw new IpfsRequestError(`the shard ${cid} is deeper than a hash can lead`, 'corrupt')
    const node = new PbNode(await readBlock(blocks, cid))
    // The hash of a name leads to one place. With shards that repeat, a few blocks are a directory without end.
    if (path.length > 0 && node.linkCount > 0 && !shards.see(cid))
      throw new TooCostlyError(`the directory ${root} is not listed, because it has the shard ${cid} more than once`)
    path.push({ node, at: 0 })
    allowance.hold(node.memory)
  }
  try {
    await open(root)
    for (let shard = path.at(-1); shard !== undefined; shard = path.at(-1)) {
      const { node } = shard
      const at = shard.at++
      if (at === node.linkCount) {
        allowance.hold(-path.pop()!.node.memory)
        continue
      }
      const [cid, name] = [unpackCid(node.link(at)), node.name(at) ?? '']
      if (digits > 0 && name.length <= digits) await open(cid)
      else yield { cid, name: name.slice(digits), size: BigInt(node.size(at)) }
    }
  } finally {
    for (const { node } of path) allowance.hold(-node.memory)
  }
}

/** The CIDs that `walkPath` yields, from the root to the last name. Directories are followed without writing and parsing the path as text. */
export async function followPath(root: CID, names: readonly string[], blocks: BlockSource): Promise<CID[]> {
  const path = [root]
  // The library takes a backslash before a slash as an escape, and skips empty names.
  const isPlain = names.every((name) => name !== '' && !name.endsWith('\\'))
  let rest = [...names]
  for (let cid = root; isPlain && rest.length > 0 && cid.code === DAG_PB; ) {
    const next = await followLink(cid, rest, blocks)
    if (next === undefined || cid.equals(next.cid)) break
    ;({ cid, rest } = next)
    path.push(cid)
  }
  if (rest.length > 0) for await (const { cid } of walkPath([path.pop(), ...rest].join('/'), blocks)) path.push(cid)
  return path
}

export type OpenEntry =
  | OpenFile
  | ObjectNode
  | { readonly type: 'directory'; readonly cid: CID; readonly mtimeSeconds?: number | undefined }

/** Like `exporter`, but without the entries of a directory and the mode of a file. It uses the cache of `blocks`, and copies no bytes. */
export async function openEntry(cid: CID, blocks: BlockSource): Promise<OpenEntry> {
  if (cid.code !== DAG_PB && cid.code !== RAW) return await exporter(cid, blocks)
  const node = await readNode(blocks, cid)
  if (node instanceof Uint8Array) {
    if (cid.code !== RAW) return await exporter(cid, only(node))
    return {
      type: 'raw',
      cid,
      size: BigInt(node.length),
      bytes: node,
      async *content({ offset = 0, length = node.length } = {}) {
        yield node.subarray(offset, offset + length)
      }
    }
  }
  const { mtimeSeconds } = node
  if (node.type === 'directory') return { type: 'directory', cid, mtimeSeconds }
  if (node.isSymlink) return await exporter(cid, blocks)
  const bytes = node.links.length === 0 && node.ends.length === 0 ? node.data : undefined
  const content: OpenFile['content'] = (range = {}) => readContent(cid, node, blocks, range)
  return { type: 'file', cid, size: BigInt(node.size), bytes, mtimeSeconds, content }
}

const HASH_BITS = 64
/** As in Kubo. */
const MAX_BRANCHES = 1024
/** A directory from the cache comes without waiting for a turn. */
const NAMES_PER_TURN = 32

const resolveInSmallDirectory = resolvers[DAG_PB]!

resolvers[DAG_PB] = async function* (directory, path, blocks, options) {
  const next = await followLink(directory, path, blocks, options)
  if (next !== undefined) yield next
}

/** @returns where the first name of the path leads */
async function followLink(
  directory: CID,
  path: string[],
  blocks: BlockSource,
  options?: WalkPathOptions
): Promise<{ cid: CID; name: string; rest: string[] } | undefined> {
  if (path.length % NAMES_PER_TURN === 0) await threadTurns.next()
  const node = await readNode(blocks, directory)
  const [name = '', ...rest] = path
  const missing = () => new NotFoundError(`No link "${name}" found under ${directory}`)
  // The option keeps the library from its own lookup in shards, also if it reads the block in another way.
  const askLibrary = async (bytes: Uint8Array) =>
    (await resolveInSmallDirectory(directory, path, only(bytes), { ...options, translateHAMTPath: false }).next())
      .value ?? undefined
  if (node instanceof Uint8Array) {
    // As in Kubo, the links of a node that is not UnixFS are found by their names too.
    const plain = orUndefined(() => namedLinks(new PbNode(node)))
    if (plain === undefined) return await askLibrary(node)
    const link = plain.links[plain.names.get(name) ?? -1]
    if (link === undefined) throw missing()
    return { cid: unpackCid(link), name, rest }
  }
  // The library takes everything below a small file for the file itself.
  if (node.type === 'file') throw missing()
  const { branches, links, names } = node
  const link = branches === undefined ? links[names.get(name) ?? -1] : await find(name, node, branches, blocks)
  if (link === undefined) throw missing()
  return { cid: unpackCid(link), name, rest }
}

/** Each level of the tree takes the next bits of the hash. Its links have the number of their branch before the name, and links to the next level only that. */
async function find(
  name: string,
  root: NamedLinks,
  branches: number,
  blocks: BlockSource
): Promise<string | undefined> {
  const bits = Math.log2(branches)
  if (!Number.isInteger(bits) || bits < 1 || branches > MAX_BRANCHES)
    throw new IpfsRequestError(`a directory cannot have ${branches} branches`, 'corrupt')
  const digits = (branches - 1).toString(16).length
  const hash = Buffer.from(await murmur3128.encode(bytesOfName(name))).readBigUInt64BE()
  let shard = root
  for (let end = bits; end <= HASH_BITS; end += bits) {
    const branch = Number(BigInt.asUintN(bits, hash >> BigInt(HASH_BITS - end)))
    const prefix = branch.toString(16).toUpperCase().padStart(digits, '0')
    const below = shard.names.get(prefix) ?? Number.POSITIVE_INFINITY
    const entry = shard.names.get(prefix + name) ?? Number.POSITIVE_INFINITY
    const link = shard.links[Math.min(below, entry)]
    if (link === undefined || entry < below) return link
    shard = await readShard(blocks, unpackCid(link))
  }
  return undefined
}

/** Only the links of a shard count, whatever its block says that it is. */
async function readShard(blocks: BlockSource, cid: CID): Promise<NamedLinks> {
  const node = await readNode(blocks, cid)
  if (node instanceof Uint8Array) return namedLinks(new PbNode(node))
  return node.type === 'directory' ? node : namedLinks(new PbNode(await readBlock(blocks, cid)))
}
