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
import { encodeLeaf } from './dag-pb.ts'

/** The library needs the block of a leaf only to add a mode or a time, which uploads do not have. */
const NO_BLOCK = new Uint8Array(0)

export interface LeavesInit {
  /** The UnixFS type of the leaves. Undefined for raw blocks. */
  readonly type: 'raw' | 'file' | undefined
  readonly cidVersion: 0 | 1
  /** Becomes the owner of the bytes. */
  readonly put: (cid: CID, bytes: Uint8Array) => Promise<void>
}

/** The chunker must not use a chunk after it has yielded it. */
export function leaves(init: LeavesInit): BufferImporter {
  return async function* importChunks({ content }) {
    for await (const chunk of content) yield () => storeLeaf(chunk, init)
  }
}

async function storeLeaf(chunk: Uint8Array, { type, cidVersion, put }: LeavesInit): Promise<BufferImporterResult> {
  const unixfs = type && new UnixFS({ type, blockSizes: [BigInt(chunk.length)] })
  const { cid, bytes } = makeLeaf(chunk, type, cidVersion)
  const size = BigInt(bytes.length)
  await put(cid, bytes)
  return { cid, size, block: NO_BLOCK, ...(unixfs && { unixfs }) }
}

/** A raw block is the chunk itself. */
export function makeLeaf(
  chunk: Uint8Array,
  type: LeavesInit['type'],
  cidVersion: 0 | 1
): { cid: CID; bytes: Uint8Array } {
  if (type === undefined) return { cid: cidOf(chunk, 1, RAW), bytes: chunk }
  const bytes = encodeLeaf(chunk, type)
  return { cid: cidOf(bytes, cidVersion, DAG_PB), bytes }
}

export const cidOf = (bytes: Uint8Array, version: 0 | 1, codec: number): CID =>
  CID.create(version, codec, Digest.create(SHA2_256, hash('sha256', bytes, 'buffer')))
