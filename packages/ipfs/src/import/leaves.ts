/**
 * Makes the blocks that contain the chunks of a file. Called by `ipfs-unixfs-importer` in place of its own code, which copies a chunk several times and
 * reads the block after it was stored. Here, a block has a buffer of its own that nothing reads afterwards, so it can move to the thread of the IPFS node.
 */

import { hash } from 'node:crypto'
import { UnixFS } from 'ipfs-unixfs'
import type { BufferImporter, BufferImporterResult } from 'ipfs-unixfs-importer'
import { CID } from 'multiformats/cid'
import * as Digest from 'multiformats/hashes/digest'
import { DAG_PB, RAW, SHA2_256 } from '../dag/cids.ts'
import { type Chunk, encodeLeaf, lengthOf } from './dag-pb.ts'

/** The library needs the block of a leaf only to add a mode or a time, which uploads do not have. */
const NO_BLOCK = new Uint8Array(0)

export interface LeavesInit {
  /** The UnixFS type of the leaves. Undefined for raw blocks. */
  readonly type: 'raw' | 'file' | undefined
  readonly cidVersion: 0 | 1
  /** Becomes the owner of the bytes. */
  readonly put: (cid: CID, bytes: Uint8Array) => Promise<void>
}

/** Imports these chunks, and ignores the content that the library offers. */
export function leaves(chunks: AsyncIterable<Chunk>, init: LeavesInit): BufferImporter {
  return async function* importChunks() {
    for await (const chunk of chunks) yield () => storeLeaf(chunk, init)
  }
}

async function storeLeaf(chunk: Chunk, { type, cidVersion, put }: LeavesInit): Promise<BufferImporterResult> {
  const unixfs = type && new UnixFS({ type, blockSizes: [BigInt(lengthOf(chunk))] })
  const { cid, bytes } = makeLeaf(chunk, type, cidVersion)
  const size = BigInt(bytes.length)
  await put(cid, bytes)
  return { cid, size, block: NO_BLOCK, ...(unixfs && { unixfs }) }
}

/** The block is the only copy of the chunk that is made. */
export function makeLeaf(chunk: Chunk, type: LeavesInit['type'], cidVersion: 0 | 1): { cid: CID; bytes: Uint8Array } {
  const bytes = type === undefined ? Buffer.concat(chunk) : encodeLeaf(chunk, type)
  return { cid: type === undefined ? cidOf(bytes, 1, RAW) : cidOf(bytes, cidVersion, DAG_PB), bytes }
}

export const cidOf = (bytes: Uint8Array, version: 0 | 1, codec: number): CID =>
  CID.create(version, codec, Digest.create(SHA2_256, hash('sha256', bytes, 'buffer')))
