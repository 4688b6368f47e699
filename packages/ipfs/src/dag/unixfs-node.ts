/**
 * Decodes UnixFS blocks into a form in which names can be found quickly, and caches the blocks that contain only links.
 * Links are stored as strings, because a `CID` object is large and keeps its whole parent block in memory.
 */

import { orUndefined } from '@quorate/base'
import type { CID } from 'multiformats/cid'
import type { ReadGuard } from '../deny/read-guard.ts'
import type { Allowance } from './allowance.ts'
import type { ByteCache } from './byte-cache.ts'
import { blockKey, DAG_PB, IDENTITY } from './cids.ts'
import { plainLeafData } from './pb-links.ts'
import { NO_BYTES, UnixFsBlock } from './unixfs-block.ts'

/**
 * Upper bounds on the memory overhead of a node, a link and a name. The characters of links and names are counted
 * separately.
 */
const NODE_BYTES = 1024
const LINK_BYTES = 48
const NAME_BYTES = 96

interface Attributes {
  readonly mode?: number | undefined
  /** The modification time in seconds since 1970. It is untrusted input, so it may be any number. */
  readonly mtimeSeconds?: number | undefined
}

export interface FileNode extends Attributes {
  readonly type: 'file'
  /** The content of a symbolic link is its target. */
  readonly isSymlink: boolean
  /** The file content in the block itself. In the file, it comes before the content of the children. */
  readonly data: Uint8Array
  /** The CIDs of the children, encoded by `packCid`. */
  readonly links: readonly string[]
  /** For each child, the offset just past its last byte, relative to the start of this node's content. */
  readonly ends: Float64Array
  readonly size: number
}

export interface DirectoryNode extends Attributes {
  readonly type: 'directory'
  /** The CIDs of the links by their names, encoded by `packCid`. */
  readonly links: ReadonlyMap<string, string>
  /** The fanout of a sharded directory. Undefined if the directory is not sharded. */
  readonly branches: number | undefined
}

export type UnixFsNode = FileNode | DirectoryNode

/** The blocks of one request. `read` must reject once the request is aborted. */
export interface BlockSource {
  readonly read: (cid: CID) => Promise<Uint8Array>
  /** Does the same as `read` for each CID, at less cost if the blocks lie next to each other on disk. */
  readonly readEach?: (cids: readonly CID[]) => readonly Promise<Uint8Array>[]
  /** A cache of decoded nodes, whose blocks then need not be read. It never contains file content. */
  readonly cache?: ByteCache<UnixFsNode> | undefined
  readonly allowance?: Allowance | undefined
  /** Checks blocks that come from the cache against the deny list, since those blocks bypass `read`. */
  readonly guard?: ReadGuard | undefined
}

/**
 * Reads and decodes a UnixFS node, using the cache if possible.
 *
 * @returns the node, or the raw bytes of the block if it is not UnixFS in DAG-PB
 * @throws any error from reading `blocks`
 */
export async function readNode(blocks: BlockSource, cid: CID): Promise<UnixFsNode | Uint8Array> {
  return cachedNode(blocks, cid) ?? nodeOf(blocks, cid, await blocks.read(cid))
}

const cacheFor = ({ cache }: BlockSource, cid: CID): BlockSource['cache'] =>
  cid.code === DAG_PB && cid.multihash.code !== IDENTITY ? cache : undefined

/** @throws {DeniedBlockError} if the node is in the cache, but denied */
export function cachedNode(blocks: BlockSource, cid: CID): UnixFsNode | undefined {
  const known = cacheFor(blocks, cid)?.get(blockKey(cid))
  if (known === undefined) return undefined
  blocks.guard?.check(cid)
  blocks.guard?.remember(cid)
  return known
}

/** Decodes a block that has been read, as `readNode` does. */
export function nodeOf(blocks: BlockSource, cid: CID, bytes: Uint8Array): UnixFsNode | Uint8Array {
  if (cid.code !== DAG_PB) return bytes
  const data = plainLeafData(bytes)
  if (data !== undefined) return leafNode(data)
  const [cache, key] = [cacheFor(blocks, cid), blockKey(cid)]
  // The cache is checked again, because another request may have decoded the block during the read.
  const node = cache?.get(key) ?? orUndefined(() => decodeNode(cid, bytes))
  if (node === undefined) return bytes
  const hasOnlyLinks = node.type === 'directory' ? node.links.size > 0 : node.links.length > 0 && node.data.length === 0
  if (hasOnlyLinks) cache?.add(key, node, memoryOf(node))
  return node
}

const NO_ENDS = new Float64Array()

export function leafNode(data: Uint8Array): FileNode {
  return { type: 'file', isSymlink: false, data, links: [], ends: NO_ENDS, size: data.length }
}

/** @throws {IpfsRequestError} if the block is not UnixFS */
export function decodeNode(cid: CID, bytes: Uint8Array): UnixFsNode {
  const { type, kind, data, links, blockSizes, fanout, mode, mtime } = new UnixFsBlock(cid, bytes)
  const attributes = { mode, mtimeSeconds: mtime?.seconds }
  if (type === 'directory')
    return { type, links: links.linksByName(), branches: kind === 'shard' ? fanout : undefined, ...attributes }
  // A shared empty array is used, because even an empty view of the block would keep the block in memory.
  const leaf = leafNode(data?.length ? data : NO_BYTES)
  if (type === 'symlink') return { ...leaf, isSymlink: true, ...attributes }
  let { size } = leaf
  const ends = new Float64Array(blockSizes.length)
  for (const [at, partBytes] of blockSizes.entries()) {
    size += partBytes
    ends[at] = size
  }
  return { ...leaf, links: links.links(), ends, size, ...attributes }
}

/** Estimates the memory of a decoded node, excluding any file content. */
export function memoryOf(node: UnixFsNode): number {
  let bytes = NODE_BYTES
  for (const link of node.links.values()) bytes += LINK_BYTES + link.length
  if (node.type === 'file') return bytes + node.ends.byteLength
  for (const name of node.links.keys()) bytes += NAME_BYTES + 2 * name.length
  return bytes
}
