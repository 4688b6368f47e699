/**
 * Encodes files, symbolic links and directories as UnixFS (https://specs.ipfs.tech/unixfs/) with `ipfs-unixfs-importer`, so that the CIDs are the
 * same as those of Kubo. Called by `import-files.ts` for each file and each directory. This file adds four things to the library:
 *
 * - Less memory. The library keeps the content of every leaf and the block of every node until their parent is created. `leaves.ts` and `lean` drop them.
 * - Correct directories, which `dag-pb.ts` and `shards.ts` encode. The library ignores subdirectories when it decides whether to shard a directory (Kubo
 *   shards one with 8,000 subdirectories, the library does not), and takes kilobytes of memory for each entry.
 * - Less work for small files. A file of one chunk is one leaf, which is made without the library's pipeline.
 * - More hash functions. The library supports only SHA2-256, and `rehash.ts` converts its blocks.
 */

import { type ImporterOptions, type ImportResult, importer, type WritableStorage } from 'ipfs-unixfs-importer'
import { balanced, type FileLayout, trickle } from 'ipfs-unixfs-importer/layout'
import type { CID } from 'multiformats/cid'
import type { IpfsBlock } from '../connector.ts'
import { cidText } from '../dag/cid-text.ts'
import { DAG_PB, hashFunctionNamed, packCid, SHA2_256 } from '../dag/cids.ts'
import type { ImportOptions } from '../types.ts'
import { type Chunker, parseChunker } from './chunker.ts'
import { type Chunk, encodeDirectory, encodeSymlink, lengthOf, type NamedNode, utf8Of } from './dag-pb.ts'
import { AddError } from './errors.ts'
import { cidOf, type LeavesInit, leaves, makeLeaf } from './leaves.ts'
import { Rehash } from './rehash.ts'
import { makeShards } from './shards.ts'

/** The links of a node in a file: as many to a CIDv0 as fit into 8 KiB, and the number of `unixfs-v1-2025`. @see https://specs.ipfs.tech/ipips/ipip-0499/ */
const MAX_CHILDREN = 174
const MAX_CHILDREN_2025 = 1024
/** As in Kubo 0.40, a directory is sharded if its names and CIDs are longer than this. In `unixfs-v1-2025`, its whole block counts. */
const SHARDING_THRESHOLD_BYTES = 256 * 1024

export type UnixfsOptions = Pick<ImportOptions, 'layout' | 'chunker' | 'hash' | 'cidVersion' | 'rawLeaves' | 'profile'>

export interface DagNode {
  readonly cid: CID
  /** Total size of this block and all blocks below it, counted once for each link. */
  readonly dagBytes: number
}

/** A file or directory that is one block. */
export interface SingleBlock {
  readonly node: DagNode
  readonly block: IpfsBlock
}

/** Receives the blocks, children before parents. The next block is created after it resolves. */
export type PutBlock = (block: IpfsBlock) => Promise<void>

export class UnixfsWriter {
  readonly #options: ImporterOptions
  readonly #chunker: Chunker
  readonly #leaves: Omit<LeavesInit, 'put'>
  readonly #rehash: Rehash | undefined
  readonly #is2025: boolean

  /** @throws {AddError} `invalid-parameter` for an unknown chunker or hash */
  constructor(options: UnixfsOptions) {
    const hashName = options.hash === '' ? 'sha2-256' : options.hash.toLowerCase()
    const hash = hashFunctionNamed(hashName)
    if (hash === undefined) throw new AddError('invalid-parameter', `hash function name not known: "${options.hash}"`)
    const isDefaultHash = hash.code === SHA2_256
    this.#rehash = isDefaultHash ? undefined : new Rehash(hash)
    this.#is2025 = options.profile === 'unixfs-v1-2025'
    const isBalanced = options.layout === 'balanced'
    const layout = isBalanced ? balanced : trickle
    // CIDv0 supports only SHA2-256. Like Kubo, this uses CIDv1 for other hashes.
    const cidVersion = isDefaultHash ? options.cidVersion : 1
    const leafType = isBalanced ? 'file' : 'raw'
    this.#leaves = { cidVersion, type: options.rawLeaves ? undefined : leafType }
    this.#chunker = parseChunker(options.chunker)
    this.#options = {
      cidVersion,
      layout: lean(layout({ maxChildrenPerNode: this.#is2025 ? MAX_CHILDREN_2025 : MAX_CHILDREN })),
      reduceSingleLeafToSelf: isBalanced,
      // Hashing is synchronous, so more concurrency would only take more memory.
      blockWriteConcurrency: 1,
      fileImportConcurrency: 1
    }
  }

  /** Returns undefined if the file may need more than one block. */
  smallFile(content: Uint8Array): SingleBlock | undefined {
    const isOneBlock = content.length <= this.#chunker.minBytes && this.#options.reduceSingleLeafToSelf === true
    return isOneBlock ? this.#leaf([content]) : undefined
  }

  /** @param onRead - called with the number of bytes read so far */
  async file(content: AsyncIterable<Uint8Array>, put: PutBlock, onRead: (bytes: number) => void): Promise<DagNode> {
    const init: LeavesInit = {
      ...this.#leaves,
      put: (cid, bytes) => put({ ...this.#block(cid, bytes), isTransferable: true })
    }
    const chunks = this.#chunker.cut(content)[Symbol.asyncIterator]()
    const first = (await chunks.next()).value as Chunk
    const second = await chunks.next()
    if (second.done === true && this.#options.reduceSingleLeafToSelf === true) {
      onRead(lengthOf(first))
      const { node, block } = this.#leaf(first)
      await put({ ...block, isTransferable: true })
      return node
    }
    async function* all(): AsyncGenerator<Chunk> {
      try {
        let bytes = lengthOf(first)
        onRead(bytes)
        yield first
        for (let next = second; next.done !== true; next = await chunks.next()) {
          bytes += lengthOf(next.value)
          onRead(bytes)
          yield next.value
        }
      } finally {
        await chunks.return?.()
      }
    }
    const options = { ...this.#options, bufferImporter: leaves(all(), init) }
    return this.#last(importer([{ content: new Uint8Array() }], this.#store(put), options))
  }

  symlink(target: Buffer): SingleBlock {
    return this.#parent(encodeSymlink(target), [])
  }

  /** Returns undefined if the directory must be sharded. @param entries - sorted by the UTF-8 of their names, which are unique */
  flatDirectory(entries: readonly NamedNode[]): SingleBlock | undefined {
    const linkBytes = entries.reduce((sum, { name, packedCid }) => sum + utf8Of(name).length + packedCid.length, 0)
    if (linkBytes > SHARDING_THRESHOLD_BYTES) return undefined
    const bytes = encodeDirectory(entries)
    return this.#is2025 && bytes.length > SHARDING_THRESHOLD_BYTES ? undefined : this.#parent(bytes, entries)
  }

  async shardedDirectory(entries: readonly NamedNode[], put: PutBlock, signal?: AbortSignal): Promise<DagNode> {
    const store = async (bytes: Uint8Array, links: readonly NamedNode[]) => {
      const { node, block } = this.#parent(bytes, links)
      await put(block)
      return { ...node, packedCid: packCid(node.cid) }
    }
    return await makeShards(entries, store, signal)
  }

  #parent(bytes: Uint8Array, links: readonly NamedNode[]): SingleBlock {
    const dagBytes = links.reduce((sum, link) => sum + link.dagBytes, bytes.length)
    const cid = this.#rehash?.cidOf(bytes, DAG_PB) ?? cidOf(bytes, this.#leaves.cidVersion, DAG_PB)
    return { node: { cid, dagBytes }, block: { cid: cidText(cid), packedCid: packCid(cid), bytes, isHashed: true } }
  }

  #leaf(chunk: Chunk): SingleBlock {
    const { cid, bytes } = makeLeaf(chunk, this.#leaves.type, this.#leaves.cidVersion)
    const block = this.#block(cid, bytes)
    return { block, node: this.#rehash?.take(cid) ?? { cid, dagBytes: bytes.length } }
  }

  #store(put: PutBlock): WritableStorage {
    return {
      put: async (cid, bytes) => {
        await put(this.#block(cid, bytes as Uint8Array))
        return cid
      }
    }
  }

  #block(cid: CID, bytes: Uint8Array): IpfsBlock {
    const block = this.#rehash?.remake({ cid, bytes }) ?? { cid, bytes }
    return { cid: cidText(block.cid), packedCid: packCid(block.cid), bytes: block.bytes, isHashed: true }
  }

  /** Returns the last result, which is the root. */
  async #last(results: AsyncIterable<ImportResult>): Promise<DagNode> {
    let root: ImportResult | undefined
    for await (const result of results) root = result
    if (root === undefined) throw new Error('the importer returned no root')
    return this.#node(root)
  }

  #node({ cid, size }: ImportResult): DagNode {
    return this.#rehash?.take(cid) ?? { cid, dagBytes: Number(size) }
  }
}

type MadeNode = Awaited<ReturnType<FileLayout>>

function lean(layout: FileLayout): FileLayout {
  return (nodes, reduce) => layout(nodes, async (children) => leanNode(await reduce(children)))
}

/** Keeps only the data that the parent needs: CID, size, and length of the file content. */
function leanNode(node: MadeNode): MadeNode {
  const { cid, size, unixfs } = node
  if (unixfs === undefined) return { cid, size }
  const fileBytes = unixfs.fileSize()
  unixfs.blockSizes = [fileBytes]
  return { cid, size, unixfs }
}
