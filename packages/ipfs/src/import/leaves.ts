/**
 * Makes the blocks that contain the chunks of a file. Called by `ipfs-unixfs-importer` in place of its own code, which copies a chunk several times and
 * reads the block after it was stored. Here, a block has a buffer of its own that nothing reads afterwards, so it can move to the thread of the IPFS node.
 *
 * @see https://specs.ipfs.tech/unixfs/ for the fields
 */

import { hash } from 'node:crypto'
import { UnixFS } from 'ipfs-unixfs'
import type { BufferImporter, BufferImporterResult } from 'ipfs-unixfs-importer'
import { varint } from 'multiformats'
import { CID } from 'multiformats/cid'
import * as Digest from 'multiformats/hashes/digest'
import { DAG_PB, RAW, SHA2_256 } from '../dag/cids.ts'

/** The tags of protobuf: the only field of the dag-pb node, and the fields of the UnixFS data in it. */
const NODE_DATA = 0x0a
const TYPE = 0x08
const CONTENT = 0x12
const FILE_SIZE = 0x18
const TYPES = { raw: 0, file: 2 } as const

/** The library needs the block of a leaf only to add a mode or a time, which uploads do not have. */
const NO_BLOCK = new Uint8Array(0)

export interface LeavesInit {
  /** The UnixFS type of the leaves. Undefined for raw blocks. */
  readonly type: keyof typeof TYPES | undefined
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

export async function storeLeaf(
  chunk: Uint8Array,
  { type, cidVersion, put }: LeavesInit
): Promise<BufferImporterResult> {
  const unixfs = type && new UnixFS({ type, blockSizes: [BigInt(chunk.length)] })
  const bytes = type === undefined ? chunk : wrap(chunk, TYPES[type])
  const digest = Digest.create(SHA2_256, hash('sha256', bytes, 'buffer'))
  const cid = type === undefined ? CID.createV1(RAW, digest) : CID.create(cidVersion, DAG_PB, digest)
  const size = BigInt(bytes.length)
  await put(cid, bytes)
  return { cid, size, block: NO_BLOCK, ...(unixfs && { unixfs }) }
}

/** Returns a dag-pb node that contains the chunk. */
function wrap(chunk: Uint8Array, type: number): Uint8Array {
  const before = [...field(TYPE, type), ...(chunk.length > 0 ? field(CONTENT, chunk.length) : [])]
  const after = field(FILE_SIZE, chunk.length)
  const head = [...field(NODE_DATA, before.length + chunk.length + after.length), ...before]
  return Buffer.concat([Uint8Array.from(head), chunk, Uint8Array.from(after)])
}

/** A tag, and a number or the length of the bytes that follow. */
const field = (tag: number, value: number): number[] => [
  tag,
  ...varint.encodeTo(value, new Uint8Array(varint.encodingLength(value)))
]
