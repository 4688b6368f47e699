/**
 * Wraps `ipfs-unixfs-exporter`, the library that reads files and directories from blocks. Import the library only
 * through this file, because this file replaces two unsafe functions of the library. One reads the content of a file
 * (see `unixfs-content.ts`). The other finds a name in a directory.
 *
 * Finding a name is unsafe in a sharded directory. That is a large directory stored as a tree of blocks (a HAMT), in
 * which the hash of a name determines the path to its entry. The library copies all names that it sees into a similar
 * tree in memory. That copying loops forever if two names have the same hash, or if the directory declares that its
 * blocks have no branches. Anybody can create such a directory, and reading it would hang the whole process.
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
  type UnixFSDirectory,
  type UnixFSDirectoryEntry,
  type UnixFSEntry,
  type WalkPathOptions,
  walkPath
} from 'ipfs-unixfs-exporter'
import type { CID } from 'multiformats/cid'
import { IpfsRequestError } from '../errors.ts'
import { unlimited } from './allowance.ts'
import { DAG_PB, RAW, unpackCid } from './cids.ts'
import type { OpenFile } from './file-content.ts'
import { hasIpldPaths } from './ipld-path.ts'
import { LinkStack } from './link-stack.ts'
import { PbNode } from './pb-node.ts'
import { only, readContent } from './unixfs-content.ts'
import { type BlockSource, fileNode, type NamedLinks, namedLinks, readBlock, readNode } from './unixfs-node.ts'

export { walkPath } from 'ipfs-unixfs-exporter'
export { blocksOfRange } from './range-blocks.ts'

/**
 * Returns the entry of the file or directory at a path. It differs from the library's `exporter` in two ways: the links
 * in the entry's `node` are left out, and a CBOR or JSON document is not decoded. Decoded links and documents would
 * take many times the memory of their block.
 */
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
  /**
   * Supplies a block to the library, which calls this function only for the block at the end of the path. A DAG-PB
   * block is supplied without its links, because the library would need much memory to decode them.
   */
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
    const digits = digitsOf(entry.unixfs)
    const { cid, path: base } = entry
    entry.size = BigInt(last!.bytes)
    entry.entries = async function* ({ offset = 0, length = Number.POSITIVE_INFINITY, signal } = {}) {
      let at = 0
      for await (const { position: _, ...found } of entriesOf(cid, digits, blocks, signal)) {
        if (at++ >= offset) yield { ...found, path: `${base}/${found.name}` }
        if (at >= offset + length) return
      }
    }
  } else if (entry.type === 'file') {
    const node = fileNode(last!.node.links(), entry.unixfs)
    entry.unixfs.blockSizes = []
    entry.content = (range = {}) => readContent(entry.cid, node, blocks, range)
  }
  // The functions that were attached to the entry above keep this scope alive. Clear `last`, or its block would stay in
  // memory for as long as the entry does.
  last = undefined
  return entry
}

export interface PlacedEntry extends Omit<UnixFSDirectoryEntry, 'path'> {
  /** For each block from the directory's root down to the entry, how many of its links have been visited. */
  readonly position: readonly number[]
}

/**
 * Yields the entries of a directory that follow the entry at `position`, or all entries if `position` is empty. To find
 * its place, it reads only the shards on the way to that entry.
 *
 * @throws {IpfsRequestError} `bad-request` if the directory has no such position
 */
export async function* entriesAfter(
  directory: CID,
  position: readonly number[],
  blocks: BlockSource,
  signal: AbortSignal
): AsyncGenerator<PlacedEntry> {
  const entry = await exporter(directory, blocks, { signal })
  if (entry.type !== 'directory') throw new IpfsRequestError(`${directory} is not a directory`, 'bad-request')
  yield* entriesOf(directory, digitsOf(entry.unixfs), blocks, signal, position)
}

const digitsOf = ({ type, fanout = 0n }: UnixFSDirectory['unixfs']): number =>
  type === 'hamt-sharded-directory' ? (fanout - 1n).toString(16).length : 0

/**
 * Yields the entries of a directory, with their exact names.
 *
 * @param digits - the length of the hexadecimal branch number that precedes each name in a sharded directory, or 0 if
 *   the directory is not sharded
 */
async function* entriesOf(
  root: CID,
  digits: number,
  blocks: BlockSource,
  signal: AbortSignal | undefined,
  after: readonly number[] = []
): AsyncGenerator<PlacedEntry> {
  const { allowance = unlimited } = blocks
  const shards = new LinkStack(allowance)
  /**
   * The directory's blocks from its root down to the block that is being listed. `at` is the index of the next link to
   * visit in each block.
   */
  const path: { readonly node: PbNode; at: number }[] = []
  const isShard = (name: string): boolean => digits > 0 && name.length <= digits
  const open = async (cid: CID): Promise<void> => {
    signal?.throwIfAborted()
    if (path.length > HASH_BITS)
      throw new IpfsRequestError(`the shard ${cid} is deeper than a hash can lead`, 'bad-request')
    const node = decodeShard(cid, await readBlock(blocks, cid))
    // A shard is one block of a large directory. In a valid directory no shard appears twice, because the hash of a
    // name leads to exactly one place. Repeated shards are refused, because with them a few blocks could form a
    // practically endless listing.
    if (path.length > 0 && node.linkCount > 0 && !shards.see(cid))
      throw new IpfsRequestError(
        `the directory ${root} is not listed, because it has the shard ${cid} more than once`,
        'bad-request'
      )
    path.push({ node, at: 0 })
    allowance.hold(node.memory)
  }
  try {
    await open(root)
    for (const [depth, at] of after.entries()) {
      const { node } = path[depth]!
      const isLast = depth === after.length - 1
      if (at < 1 || at > node.linkCount || isLast === isShard(node.name(at - 1) ?? ''))
        throw new IpfsRequestError(`the directory ${root} has no entry at ${after.join('.')}`, 'bad-request')
      path[depth]!.at = at
      if (!isLast) await open(unpackCid(node.link(at - 1)))
    }
    for (let shard = path.at(-1); shard !== undefined; shard = path.at(-1)) {
      const { node } = shard
      const at = shard.at++
      if (at === node.linkCount) {
        allowance.hold(-path.pop()!.node.memory)
        continue
      }
      if (at % LINKS_PER_TURN === LINKS_PER_TURN - 1) await allowance.turn(0)
      const [cid, name] = [unpackCid(node.link(at)), node.name(at) ?? '']
      if (isShard(name)) await open(cid)
      else yield { cid, name: name.slice(digits), size: BigInt(node.size(at)), position: path.map((step) => step.at) }
    }
  } finally {
    for (const { node } of path) allowance.hold(-node.memory)
  }
}

/**
 * Resolves a path, and returns the CID of the root followed by the CID of each name. The result is the same as from the
 * library's `walkPath`. This function is faster, because it does not join the names into a string that must be parsed
 * again.
 */
export async function followPath(root: CID, names: readonly string[], blocks: BlockSource): Promise<CID[]> {
  const path = [root]
  // The library's `walkPath` skips empty names, and treats a backslash before a slash as an escape. A path with such
  // names is passed to `walkPath`, so that both functions give the same result.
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

/**
 * A cheaper variant of `exporter`, whose result lacks the entries of a directory and the mode of a file. It uses the
 * cache of `blocks`, and copies no bytes.
 */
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
const LINKS_PER_TURN = 1024
/** Maximum fanout of a sharded directory, the same as in Kubo. */
const MAX_BRANCHES = 1024
/**
 * After this many names of a path, resolution pauses so that other tasks can run. Taking a directory from the cache
 * involves no pause, so a long cached path would otherwise block the thread.
 */
const NAMES_PER_TURN = 32

const resolveInSmallDirectory = resolvers[DAG_PB]!

resolvers[DAG_PB] = async function* (directory, path, blocks, options) {
  const next = await followLink(directory, path, blocks, options)
  if (next !== undefined) yield next
}

/**
 * Resolves the first name of `path` in a directory.
 *
 * @returns the CID that the name links to, and the rest of the path
 */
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
  // The library might decode this block as a sharded (HAMT) directory, and its search for a name in such a directory
  // can loop forever. `translateHAMTPath: false` turns that search off.
  const askLibrary = async (bytes: Uint8Array) =>
    (await resolveInSmallDirectory(directory, path, only(bytes), { ...options, translateHAMTPath: false }).next())
      .value ?? undefined
  if (node instanceof Uint8Array) {
    // As in Kubo, a path may also follow the named links of a DAG-PB node that is not UnixFS.
    const plain = orUndefined(() => namedLinks(new PbNode(node)))
    if (plain === undefined) return await askLibrary(node)
    const link = plain.links[plain.names.get(name) ?? -1]
    if (link === undefined) throw missing()
    return { cid: unpackCid(link), name, rest }
  }
  // The path continues below a file, as in `file.txt/more`. This is rejected here, because for a small file the library
  // would ignore the rest of the path and return the file.
  if (node.type === 'file') throw missing()
  const { branches, links, names } = node
  const link = branches === undefined ? links[names.get(name) ?? -1] : await find(name, node, branches, blocks)
  if (link === undefined) throw missing()
  return { cid: unpackCid(link), name, rest }
}

/**
 * Finds a name in a sharded (HAMT) directory, and returns its link. At each level, the next bits of the name's hash
 * select a branch, such as `1F`. If the block has a link called `1F` plus the name, that link is the entry. A link
 * called only `1F` leads to the next level.
 */
async function find(
  name: string,
  root: NamedLinks,
  branches: number,
  blocks: BlockSource
): Promise<string | undefined> {
  const bits = Math.log2(branches)
  if (!Number.isInteger(bits) || bits < 1 || branches > MAX_BRANCHES)
    throw new IpfsRequestError(`a directory cannot have ${branches} branches`, 'bad-request')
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

/**
 * Reads the named links of a shard, which is one block of a large directory. The UnixFS type that the block declares is
 * ignored.
 */
async function readShard(blocks: BlockSource, cid: CID): Promise<NamedLinks> {
  const node = await readNode(blocks, cid)
  if (node instanceof Uint8Array) return namedLinks(decodeShard(cid, node))
  return node.type === 'directory' ? node : namedLinks(new PbNode(await readBlock(blocks, cid)))
}

function decodeShard(cid: CID, bytes: Uint8Array): PbNode {
  const node = orUndefined(() => new PbNode(bytes))
  if (node === undefined)
    throw new IpfsRequestError(`${cid} is linked as a shard of a directory, but is none`, 'bad-request')
  return node
}
