/** Content for the benchmarks of the store (`test/bench/store/`): UnixFS files of CID version 0 that follow from their numbers. */

import { hash } from 'node:crypto'
import { encode } from '@ipld/dag-pb'
import { UnixFS } from 'ipfs-unixfs'
import { CID } from 'multiformats/cid'

/** A root, `branches` nodes below it, and `leaves` leaves below each of these. */
export interface Shape {
  readonly branches: number
  readonly leaves: number
  readonly leafBytes: number
}

export const SHAPES = {
  /** 1,000 blocks. */
  small: { branches: 9, leaves: 110, leafBytes: 128 },
  /** 4 MiB, in leaves of the default size. */
  large: { branches: 1, leaves: 16, leafBytes: 256 * 1024 }
} as const satisfies Record<string, Shape>

export const blockCountOf = ({ branches, leaves }: Shape): number => 1 + branches * (1 + leaves)

export interface FileBlock {
  /** The multihash as a latin1 string, which is its key in the store. */
  readonly key: string
  readonly bytes: Buffer
  readonly isLeaf: boolean
  readonly fileBytes: number
  readonly dagBytes: number
}

const keyOf = (bytes: Uint8Array): string => `\x12\x20${hash('sha256', bytes, 'binary')}`

export const cidOf = ({ key }: FileBlock): CID => CID.decode(Buffer.from(key, 'latin1'))

/** The blocks of one level differ only in some bytes. So the first one is encoded, and the others are changed copies, which is several times as fast. */
const leafPatterns = new Map<number, Uint8Array>()
const parentPatterns = new Map<number, { readonly bytes: Buffer; readonly linkOffsets: readonly number[] }>()

export function leafOf({ leafBytes }: Shape, file: number, leaf: number): FileBlock {
  let pattern = leafPatterns.get(leafBytes)
  if (pattern === undefined) {
    pattern = encode({ Data: new UnixFS({ type: 'file', data: new Uint8Array(leafBytes) }).marshal(), Links: [] })
    leafPatterns.set(leafBytes, pattern)
  }
  const bytes = Buffer.from(pattern)
  // The middle of the block is in its data.
  bytes.writeUInt32LE(file, leafBytes / 2)
  bytes.writeUInt32LE(leaf, leafBytes / 2 + 4)
  return { key: keyOf(bytes), bytes, isLeaf: true, fileBytes: leafBytes, dagBytes: bytes.length }
}

function parentOf(children: readonly FileBlock[]): FileBlock {
  const first = children[0]!
  const level = first.dagBytes * 1000 + children.length
  let pattern = parentPatterns.get(level)
  if (pattern === undefined) {
    const unixfs = new UnixFS({ type: 'file', blockSizes: children.map(({ fileBytes }) => BigInt(fileBytes)) })
    const links = children.map((child) => ({ Name: '', Hash: cidOf(child), Tsize: child.dagBytes }))
    const bytes = Buffer.from(encode({ Data: unixfs.marshal(), Links: links }))
    pattern = { bytes, linkOffsets: children.map(({ key }) => bytes.indexOf(key, 0, 'latin1')) }
    parentPatterns.set(level, pattern)
  }
  const bytes = Buffer.from(pattern.bytes)
  for (const [at, offset] of pattern.linkOffsets.entries()) bytes.write(children[at]!.key, offset, 'latin1')
  const [fileBytes, dagBytes] = [children.length * first.fileBytes, children.length * first.dagBytes + bytes.length]
  return { key: keyOf(bytes), bytes, isLeaf: false, fileBytes, dagBytes }
}

/** The blocks in the order of an upload. The root is the last. */
export function fileOf(shape: Shape, file: number): readonly FileBlock[] {
  const blocks: FileBlock[] = []
  const branches = Array.from({ length: shape.branches }, (_, branch) => {
    const leaves = Array.from({ length: shape.leaves }, (_, at) => leafOf(shape, file, branch * shape.leaves + at))
    blocks.push(...leaves, parentOf(leaves))
    return blocks.at(-1)!
  })
  return [...blocks, parentOf(branches)]
}

/** Every hundredth file has no pin. */
export const isGarbage = (file: number): boolean => file % 100 === 50

/** The positions of the two peers, out of four, that hold a file. The files take turns through all six pairs. */
export const holdersOf = (file: number): readonly number[] => [file % 4, (file + 1 + (file % 3)) % 4]
