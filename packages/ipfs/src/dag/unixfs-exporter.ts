/**
 * `ipfs-unixfs-exporter`, which reads files and directories from blocks, with other functions for two things that it does not do safely. Import the library
 * only from here. One is reading the content of files (`unixfs-content.ts`). The other is the search for names, above all in large directories.
 *
 * A large directory is a tree of blocks, in which the hash of a name leads to its entry. The library sorts all names that it sees into a tree of its own,
 * and never ends if two names have the same hash, or if the tree has no branches. Anybody can make such a directory, and it would stop the whole process.
 *
 * @see https://specs.ipfs.tech/unixfs/#dag-pb-hamtdirectory
 */

import { murmur3128 } from '@multiformats/murmur3'
import { threadTurns } from '@quorate/base'
import { bytesOfName } from '@quorate/base/byte-names'
import {
  exporter as exportEntry,
  NotFoundError,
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
import { DAG_PB, packCid, RAW, unpackCid } from './cids.ts'
import type { OpenFile } from './file-content.ts'
import { hasIpldPaths } from './ipld-path.ts'
import { LinkStack } from './link-stack.ts'
import { decodeNamed } from './pb-links.ts'
import { only, readContent } from './unixfs-content.ts'
import { type BlockSource, fileNode, type NamedLinks, namedLinks, readBlock, readNode } from './unixfs-node.ts'

export { walkPath } from 'ipfs-unixfs-exporter'
export { blocksOfRange } from './range-blocks.ts'

/** The memory of a link of a directory without its characters. */
const LINK_BYTES = 256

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
  const entry = await exportEntry(path, blocks, options)
  if (entry.type === 'directory') {
    const { type, fanout = 0n } = entry.unixfs
    const digits = type === 'hamt-sharded-directory' ? (fanout - 1n).toString(16).length : 0
    const { cid, path: base } = entry
    entry.node = { Links: [] }
    entry.entries = async function* ({ offset = 0, length = Number.POSITIVE_INFINITY, signal } = {}) {
      let at = 0
      for await (const found of entriesOf(cid, digits, blocks, signal)) {
        if (at++ >= offset) yield { ...found, path: `${base}/${found.name}` }
        if (at >= offset + length) return
      }
    }
  } else if (entry.type === 'file') {
    const node = fileNode(entry.node.Links, entry.unixfs)
    entry.node = { Links: [] }
    entry.unixfs.blockSizes = []
    entry.content = (range = {}) => readContent(entry.cid, node, blocks, range)
  }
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
  /** The next one is the last. */
  const waiting: { link: string; name: string; size: number; depth: number }[] = []
  const memoryOf = ({ link, name }: (typeof waiting)[number]): number => LINK_BYTES + link.length + 2 * name.length
  const open = async (cid: CID, depth: number): Promise<void> => {
    signal?.throwIfAborted()
    if (depth > HASH_BITS) throw new IpfsRequestError(`the shard ${cid} is deeper than a hash can lead`, 'corrupt')
    const { Links } = decodeNamed(await readBlock(blocks, cid))
    // The hash of a name leads to one place. With shards that repeat, a few blocks are a directory without end.
    if (depth > 0 && Links.length > 0 && !shards.see(cid))
      throw new TooCostlyError(`the directory ${root} is not listed, because it has the shard ${cid} more than once`)
    let bytes = 0
    for (const { Hash, Name = '', Tsize = 0 } of Links.reverse()) {
      waiting.push({ link: packCid(Hash), name: Name, size: Tsize, depth })
      bytes += memoryOf(waiting.at(-1)!)
    }
    allowance.hold(bytes)
  }
  try {
    await open(root, 0)
    for (let next = waiting.pop(); next !== undefined; next = waiting.pop()) {
      allowance.hold(-memoryOf(next))
      const { link, name, size, depth } = next
      if (digits > 0 && name.length <= digits) await open(unpackCid(link), depth + 1)
      else yield { cid: unpackCid(link), name: name.slice(digits), size: BigInt(size) }
    }
  } finally {
    allowance.hold(-waiting.reduce((sum, link) => sum + memoryOf(link), 0))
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

export type OpenEntry = OpenFile | ObjectNode | { readonly type: 'directory'; readonly cid: CID }

/** Like `exporter`, but without the entries of a directory and the metadata of a file. It uses the cache of `blocks`, and copies no bytes. */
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
  if (node.type === 'directory') return { type: 'directory', cid }
  if (node.isSymlink) return await exporter(cid, blocks)
  const bytes = node.links.length === 0 && node.ends.length === 0 ? node.data : undefined
  const content: OpenFile['content'] = (range = {}) => readContent(cid, node, blocks, range)
  return { type: 'file', cid, size: BigInt(node.size), bytes, content }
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
  // The option keeps the library from its own search in shards, also if it reads the block in another way.
  const askLibrary = async (bytes: Uint8Array) =>
    (await resolveInSmallDirectory(directory, path, only(bytes), { ...options, translateHAMTPath: false }).next())
      .value ?? undefined
  if (node instanceof Uint8Array) return await askLibrary(node)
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
  if (node instanceof Uint8Array) return namedLinks(decodeNamed(node).Links)
  return node.type === 'directory' ? node : namedLinks(decodeNamed(await readBlock(blocks, cid)).Links)
}
