/**
 * Encodes files, symbolic links and directories as UnixFS (https://specs.ipfs.tech/unixfs/), with the same CIDs as
 * Kubo. Called by `import-files.ts` for each file and each directory.
 *
 * Each leaf block gets a buffer of its own, and this module does not use that buffer after handing the block over. The
 * buffer can therefore be transferred to the IPFS node's thread without a copy.
 */

import { CID } from 'multiformats/cid'
import * as Digest from 'multiformats/hashes/digest'
import type { IpfsBlock } from '../connector.ts'
import { cidText } from '../dag/cid-text.ts'
import {
  DAG_PB,
  type HashFunction,
  hashFunctionNamed,
  IDENTITY,
  MAX_BLOCK_BYTES,
  packCid,
  RAW,
  SHA2_256
} from '../dag/cids.ts'
import type { FileStat, ImportOptions } from '../types.ts'
import { type Chunker, parseChunker } from './chunker.ts'
import {
  type Chunk,
  encodeDirectory,
  encodeFile,
  encodeLeaf,
  encodeSymlink,
  type FilePart,
  lengthOf,
  type NamedNode,
  utf8Of
} from './dag-pb.ts'
import { AddError } from './errors.ts'
import { balanced, trickle } from './layouts.ts'
import { makeShards } from './shards.ts'

/**
 * Default maximum number of links of a node in a file's DAG. It is 174 because that many links with a CIDv0 fit into a
 * block of 8 KiB. The import profile `unixfs-v1-2025` uses 1,024 instead.
 *
 * @see https://specs.ipfs.tech/ipips/ipip-0499/
 */
export const MAX_CHILDREN = 174
const MAX_CHILDREN_2025 = 1024
/**
 * Upper bound on the number of links of a node, whatever the options say. Each child takes at least 13 bytes in its
 * parent's block, so no block has room for more children.
 */
const MOST_CHILDREN = Math.ceil(MAX_BLOCK_BYTES / 13)
/**
 * As in Kubo 0.40, a directory is split into several blocks (sharded) if the names and CIDs of its entries total more
 * than this many bytes. With the import profile `unixfs-v1-2025`, the limit applies to the size of the directory's
 * whole encoded block.
 */
export const SHARDING_THRESHOLD_BYTES = 256 * 1024
export const DEFAULT_FANOUT = 256
/**
 * `FANOUTS` lists the allowed numbers of slots in one block of a sharded directory. `MAX_INLINE_BYTES` is the maximum
 * size of a block that is embedded in its CID. Kubo cannot read content that exceeds either limit.
 */
export const FANOUTS = [8, 16, 32, 64, 128, 256, 512, 1024]
const MAX_INLINE_BYTES = 128
const DEFAULT_INLINE_BYTES = 32

export type UnixfsOptions = Omit<ImportOptions, 'format' | 'wrapWithDirectory' | 'progress'>

export interface DagNode {
  readonly cid: CID
  /** Total size of this block and all blocks below it. A block that is linked several times is counted each time. */
  readonly dagBytes: number
}

/** A DAG node together with its encoded block, for example a small file or an unsharded directory. */
export interface SingleBlock {
  readonly node: DagNode
  readonly block: IpfsBlock
}

/** Receives each block, children before parents. The next block is only created after the returned promise resolves. */
export type PutBlock = (block: IpfsBlock) => Promise<void>

/**
 * Returns the mode and modification time to store with an entry. The options override the values that were sent with
 * the entry.
 */
export function storedStat(options: UnixfsOptions, sent: FileStat | undefined): FileStat | undefined {
  const { fileMode, mtime, preserveMode, preserveMtime } = options
  const mode = fileMode || (preserveMode === true ? sent?.mode : undefined)
  const time = mtime ? options : preserveMtime === true ? sent : undefined
  return mode || time ? { mode, mtime: time?.mtime, mtimeNsecs: time?.mtimeNsecs } : undefined
}

export class UnixfsWriter {
  readonly #options: UnixfsOptions
  readonly #chunker: Chunker
  readonly #hash: HashFunction
  readonly #maxLinks: number
  /** Blocks up to this size are embedded in their CIDs. Negative if inlining is off. */
  readonly #inlineBytes: number

  /** @throws {AddError} `invalid-parameter` if an option is invalid */
  constructor(options: UnixfsOptions) {
    const hash = hashFunctionNamed(options.hash === '' ? 'sha2-256' : options.hash.toLowerCase())
    if (hash === undefined) throw new AddError('invalid-parameter', `hash function name not known: "${options.hash}"`)
    const problem = problemOf(options)
    if (problem !== undefined) throw new AddError('invalid-parameter', problem)
    this.#options = options
    this.#hash = hash
    this.#chunker = parseChunker(options.chunker)
    const usualLinks = options.profile === 'unixfs-v1-2025' ? MAX_CHILDREN_2025 : MAX_CHILDREN
    this.#maxLinks = Math.min(options.maxFileLinks || usualLinks, MOST_CHILDREN)
    this.#inlineBytes = options.inline === true ? (options.inlineLimitBytes ?? DEFAULT_INLINE_BYTES) : -1
  }

  /** Encodes a file as a single block. Returns undefined if the file may need more than one block. */
  smallFile(content: Uint8Array, stat?: FileStat): SingleBlock | undefined {
    const isOneBlock = content.length <= this.#chunker.minBytes && this.#options.layout === 'balanced'
    return isOneBlock ? this.#leaf([content], stat) : undefined
  }

  /**
   * Encodes a file from a stream, passes its blocks to `put`, and resolves to its root.
   *
   * @param onRead - called with the number of bytes read so far
   */
  async file(
    content: AsyncIterable<Uint8Array>,
    put: PutBlock,
    onRead: (bytes: number) => void,
    stat?: FileStat
  ): Promise<DagNode> {
    const isBalanced = this.#options.layout === 'balanced'
    const chunks = this.#chunker.cut(content)[Symbol.asyncIterator]()
    const store = async ({ node, block }: SingleBlock, fileBytes: number) => {
      await put({ ...block, isTransferable: true })
      return { ...node, packedCid: block.packedCid!, name: '', fileBytes }
    }
    const parent = (children: readonly FilePart[], ofRoot?: FileStat) => {
      const fileBytes = children.reduce((sum, child) => sum + child.fileBytes, 0)
      return store(this.#node(encodeFile(children, fileBytes, ofRoot), children), fileBytes)
    }
    try {
      // Up to two chunks are read ahead, to find out whether the file has only one chunk. In the balanced layout, such
      // a file is a single leaf without a parent node.
      const ahead: Chunk[] = []
      const readAhead = async () => {
        const next = await chunks.next()
        if (next.done !== true) ahead.push(next.value)
      }
      let readBytes = 0
      const leaf = async (ofRoot?: FileStat) => {
        const chunk = ahead.shift() ?? []
        readBytes += lengthOf(chunk)
        onRead(readBytes)
        const part = await store(this.#leaf(chunk, ofRoot), lengthOf(chunk))
        if (ahead.length === 0) await readAhead()
        return part
      }
      await readAhead()
      await readAhead()
      if (isBalanced && ahead.length < 2) return await leaf(stat)
      const parts = { maxLinks: this.#maxLinks, hasMore: () => ahead.length > 0, leaf, parent }
      return await parent(await (isBalanced ? balanced : trickle)(parts), stat)
    } finally {
      await chunks.return?.()
    }
  }

  symlink(target: Buffer, stat?: FileStat): SingleBlock {
    return this.#node(encodeSymlink(target, stat), [])
  }

  /**
   * Encodes a directory as a single block. Returns undefined if the directory must be sharded.
   *
   * @param entries - must have unique names, and be sorted by the UTF-8 bytes of those names
   */
  flatDirectory(entries: readonly NamedNode[], stat?: FileStat): SingleBlock | undefined {
    const { maxDirectoryLinks, profile } = this.#options
    if (maxDirectoryLinks && entries.length > maxDirectoryLinks) return undefined
    const linkBytes = entries.reduce((sum, { name, packedCid }) => sum + utf8Of(name).length + packedCid.length, 0)
    if (linkBytes > SHARDING_THRESHOLD_BYTES) return undefined
    const bytes = encodeDirectory(entries, stat)
    if (profile === 'unixfs-v1-2025' && bytes.length > SHARDING_THRESHOLD_BYTES) return undefined
    return this.#node(bytes, entries)
  }

  /** Encodes a directory as a single block, even if `flatDirectory` would demand shards. */
  listOf(entries: readonly NamedNode[]): IpfsBlock {
    return this.#node(encodeDirectory(entries), entries).block
  }

  async shardedDirectory(
    entries: readonly NamedNode[],
    put: PutBlock,
    signal?: AbortSignal,
    stat?: FileStat
  ): Promise<DagNode> {
    const store = async (bytes: Uint8Array, links: readonly NamedNode[]) => {
      const { node, block } = this.#node(bytes, links)
      await put(block)
      return { ...node, packedCid: block.packedCid! }
    }
    return await makeShards(entries, store, { fanout: this.#options.maxHamtFanout || DEFAULT_FANOUT, stat, signal })
  }

  /** Encodes a chunk as a leaf block. This is the only place where the chunk's bytes are copied. */
  #leaf(chunk: Chunk, stat: FileStat | undefined): SingleBlock {
    const { rawLeaves, layout } = this.#options
    if (rawLeaves) return this.#node(Buffer.concat(chunk), [], RAW)
    return this.#node(encodeLeaf(chunk, layout === 'balanced' ? 'file' : 'raw', stat), [])
  }

  #node(bytes: Uint8Array, links: readonly NamedNode[], codec = DAG_PB): SingleBlock {
    if (bytes.length > MAX_BLOCK_BYTES) {
      throw new AddError(
        'unacceptable-content',
        `a node with ${links.length} links has ${bytes.length} bytes, but a block may have ${MAX_BLOCK_BYTES}: lower max-file-links or max-hamt-fanout`
      )
    }
    const digest =
      bytes.length <= this.#inlineBytes
        ? Digest.create(IDENTITY, Uint8Array.from(bytes))
        : Digest.create(this.#hash.code, this.#hash.digest(bytes))
    // CID version 0 only supports dag-pb with SHA2-256.
    const cid = CID.create(codec === DAG_PB && digest.code === SHA2_256 ? this.#options.cidVersion : 1, codec, digest)
    const dagBytes = links.reduce((sum, link) => sum + link.dagBytes, bytes.length)
    return { node: { cid, dagBytes }, block: { cid: cidText(cid), packedCid: packCid(cid), bytes, isHashed: true } }
  }
}

/**
 * Validates the options, and returns an error message if they are invalid. Where Kubo has the same check, the message
 * is Kubo's.
 */
function problemOf(options: UnixfsOptions): string | undefined {
  const { inline, inlineLimitBytes = 0, maxFileLinks = 0, maxDirectoryLinks = 0, maxHamtFanout = 0 } = options
  const { preserveMode, preserveMtime, fileMode, mtime, mtimeNsecs = 0 } = options
  if (inline === true && inlineLimitBytes > MAX_INLINE_BYTES)
    return `inline-limit ${inlineLimitBytes} exceeds maximum allowed size of ${MAX_INLINE_BYTES} bytes`
  if (maxFileLinks < 0 || (maxFileLinks === 1 && options.layout === 'balanced'))
    return `max-file-links must be at least 2, not ${maxFileLinks}`
  if (maxDirectoryLinks < 0) return `max-directory-links must be positive, not ${maxDirectoryLinks}`
  if (maxHamtFanout !== 0 && !FANOUTS.includes(maxHamtFanout))
    return `max-hamt-fanout must be a power of 2 from 8 to 1024, not ${maxHamtFanout}`
  if (options.rawLeaves && (preserveMode || preserveMtime || fileMode || mtime))
    return "raw-leaves can't be used with UnixFS metadata like mode or modification time"
  if (mtimeNsecs !== 0 && !mtime) return 'option "mtime-nsecs" requires "mtime" to be provided as well'
  if (mtimeNsecs < 0 || mtimeNsecs > 999_999_999)
    return `mtime nanoseconds must be in range [1, 999999999], not ${mtimeNsecs}`
  return undefined
}
