/**
 * Decodes UnixFS blocks into a form in which names can be found quickly, and caches the blocks that contain only links.
 * Used by `unixfs-exporter.ts` and `unixfs-content.ts`. Links are stored as strings, because a `CID` object is large
 * and keeps its whole parent block in memory.
 */

import { UnixFS } from 'ipfs-unixfs'
import type { ReadableStorage } from 'ipfs-unixfs-exporter'
import type { CID } from 'multiformats/cid'
import type { ReadGuard } from '../deny/read-guard.ts'
import type { Allowance } from './allowance.ts'
import type { ByteCache } from './byte-cache.ts'
import { blockKey, DAG_PB, IDENTITY } from './cids.ts'
import { plainLeafData } from './pb-links.ts'
import { PbNode } from './pb-node.ts'

/**
 * Upper bounds on the memory overhead of a node, a link and a name. The characters of links and names are counted
 * separately.
 */
const NODE_BYTES = 1024
const LINK_BYTES = 48
const NAME_BYTES = 96

export interface FileNode {
  readonly type: 'file'
  readonly isSymlink: boolean
  /** The file content in the block itself. In the file, it comes before the content of the children. */
  readonly data: Uint8Array
  /** The CIDs of the children, encoded by `packCid`. */
  readonly links: readonly string[]
  /** For each child, the offset just past its last byte, relative to the start of this node's content. */
  readonly ends: Float64Array
  readonly size: number
  readonly mtimeSeconds?: number | undefined
}

export interface NamedLinks {
  /** The CIDs of the links, encoded by `packCid`. */
  readonly links: readonly string[]
  /** Maps each name to the index of the first link with that name. */
  readonly names: ReadonlyMap<string, number>
}

export interface DirectoryNode extends NamedLinks {
  readonly type: 'directory'
  /** The fanout of a sharded directory. Undefined if the directory is not sharded. */
  readonly branches: number | undefined
  readonly mtimeSeconds?: number | undefined
}

export type UnixFsNode = FileNode | DirectoryNode

export interface BlockSource extends ReadableStorage {
  /** Reads a whole block. If this method exists, it is used instead of `get`, because it is faster. */
  read?(cid: CID): Promise<Uint8Array>
  /** A cache of decoded nodes, whose blocks then need not be read. It never contains file content. */
  readonly cache?: ByteCache<UnixFsNode> | undefined
  readonly allowance?: Allowance | undefined
  /** Checks blocks that come from the cache against the deny list, since those blocks bypass `read`. */
  readonly guard?: ReadGuard | undefined
}

export async function readBlock(blocks: BlockSource, cid: CID): Promise<Uint8Array> {
  if (blocks.read !== undefined) return await blocks.read(cid)
  const parts: Uint8Array[] = []
  for await (const part of blocks.get(cid)) parts.push(part)
  return parts.length === 1 ? parts[0]! : Buffer.concat(parts)
}

/**
 * Reads and decodes a UnixFS node, using the cache if possible.
 *
 * @returns the node, or the raw bytes of the block if it is not UnixFS in DAG-PB
 * @throws any error from reading `blocks`
 */
export async function readNode(blocks: BlockSource, cid: CID): Promise<UnixFsNode | Uint8Array> {
  if (cid.code !== DAG_PB) return await readBlock(blocks, cid)
  const cache = cid.multihash.code === IDENTITY ? undefined : blocks.cache
  const key = blockKey(cid)
  const known = cache?.get(key)
  if (known !== undefined) {
    blocks.guard?.check(cid)
    blocks.guard?.remember(cid)
    return known
  }
  const bytes = await readBlock(blocks, cid)
  const data = plainLeafData(bytes)
  if (data !== undefined)
    return {
      type: 'file',
      isSymlink: false,
      data,
      links: [],
      ends: NO_ENDS,
      size: data.length,
      mtimeSeconds: undefined
    }
  // The cache is checked again, because another request may have decoded the block during the read.
  const node = cache?.get(key) ?? decodeNode(bytes)
  if (node === undefined) return bytes
  if (node.links.length > 0 && (node.type === 'directory' || node.data.length === 0))
    cache?.add(key, node, memoryOf(node))
  return node
}

const NO_BYTES = new Uint8Array()
const NO_ENDS = new Float64Array()

function decodeNode(bytes: Uint8Array): UnixFsNode | undefined {
  try {
    const node = new PbNode(bytes)
    if (node.data === undefined) return undefined
    const unixfs = UnixFS.unmarshal(node.data)
    if (!unixfs.isDirectory()) return fileNode(node.links(), unixfs)
    const branches = unixfs.type === 'hamt-sharded-directory' ? Number(unixfs.fanout ?? 0) : undefined
    return { type: 'directory', branches, mtimeSeconds: unixfs.mtime && Number(unixfs.mtime.secs), ...namedLinks(node) }
  } catch {
    return undefined
  }
}

export function fileNode(links: readonly string[], { type, data = NO_BYTES, blockSizes, mtime }: UnixFS): FileNode {
  let size = data.length
  const ends = blockSizes.length === 0 ? NO_ENDS : new Float64Array(blockSizes.length)
  for (const [at, bytes] of blockSizes.entries()) {
    size += Number(bytes)
    ends[at] = size
  }
  return {
    type: 'file',
    isSymlink: type === 'symlink',
    // A shared empty array is used, because even an empty view of the block would keep the block in memory.
    data: data.length === 0 ? NO_BYTES : data,
    links,
    ends,
    size,
    mtimeSeconds: mtime && Number(mtime.secs)
  }
}

export function namedLinks(node: PbNode): NamedLinks {
  const names = new Map<string, number>()
  for (let at = 0; at < node.linkCount; at++) {
    const name = node.name(at)
    if (name !== undefined && !names.has(name)) names.set(name, at)
  }
  return { names, links: node.links() }
}

/** Estimates the memory of a decoded node, excluding any file content. */
export function memoryOf(node: UnixFsNode): number {
  let bytes = NODE_BYTES
  for (const link of node.links) bytes += LINK_BYTES + link.length
  if (node.type === 'file') return bytes + node.ends.byteLength
  for (const name of node.names.keys()) bytes += NAME_BYTES + 2 * name.length
  return bytes
}
