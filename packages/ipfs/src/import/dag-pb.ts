/**
 * Encodes the dag-pb nodes that make up most of an upload: chunks of files, directories, and their shards. Fields are built as
 * strings with one byte in each character, which is quicker than many small buffers.
 *
 * @see https://ipld.io/specs/codecs/dag-pb/spec/ and https://specs.ipfs.tech/unixfs/ for the fields
 */

import { bytesOfName } from '@quorate/base/byte-names'

/** The tags of protobuf: the fields of a node, of a link, and of the UnixFS data in a node. */
const NODE = { data: 0x0a, link: 0x12 } as const
const LINK = { hash: 0x0a, name: 0x12, dagBytes: 0x18 } as const
const UNIXFS = { type: 0x08, content: 0x12, fileSize: 0x18, hashType: 0x28, fanout: 0x30 } as const
const TYPES = { raw: 0, directory: 1, file: 2, symlink: 4, shard: 5 } as const
const MURMUR3_X64_64 = 0x22
const FANOUT = 256

/** A chunk of a file, in the pieces in which it has arrived. */
export type Chunk = readonly Uint8Array[]

export const lengthOf = (chunk: Chunk): number => chunk.reduce((sum, { length }) => sum + length, 0)

export interface NamedNode {
  readonly name: string
  /** Of `packCid`, because a CID object takes six times as much memory. */
  readonly packedCid: string
  /** Total size of this block and all blocks below it, counted once for each link. */
  readonly dagBytes: number
}

/** The bytes of a name, with one byte in each character. */
export const utf8Of = (text: string): string => (/^[ -~]*$/.test(text) ? text : bytesOfName(text).toString('latin1'))

/** Returns a node that contains a copy of the chunk. */
export function encodeLeaf(chunk: Chunk, type: 'raw' | 'file'): Uint8Array {
  const length = lengthOf(chunk)
  const before = field(UNIXFS.type, TYPES[type]) + (length > 0 ? field(UNIXFS.content, length) : '')
  const after = field(UNIXFS.fileSize, length)
  const head = field(NODE.data, before.length + length + after.length) + before
  const node = Buffer.allocUnsafe(head.length + length + after.length)
  let at = node.write(head, 'latin1')
  for (const piece of chunk) {
    node.set(piece, at)
    at += piece.length
  }
  node.write(after, at, 'latin1')
  return node
}

/** @param entries - sorted by the UTF-8 of their names */
export const encodeDirectory = (entries: readonly NamedNode[]): Uint8Array =>
  encodeNode(entries, field(UNIXFS.type, TYPES.directory))

export const encodeSymlink = (target: Buffer): Uint8Array =>
  encodeNode([], field(UNIXFS.type, TYPES.symlink) + bytesField(UNIXFS.content, target.toString('latin1')))

/** @param slots - those of the links, in ascending order */
export function encodeShard(links: readonly NamedNode[], slots: readonly number[]): Uint8Array {
  // A big-endian number without leading zeros, with a bit for each slot.
  const bits = new Array<number>((slots.at(-1)! >> 3) + 1).fill(0)
  for (const slot of slots) bits[bits.length - 1 - (slot >> 3)]! |= 1 << (slot & 7)
  const data = field(UNIXFS.type, TYPES.shard) + bytesField(UNIXFS.content, String.fromCharCode(...bits))
  return encodeNode(links, data + field(UNIXFS.hashType, MURMUR3_X64_64) + field(UNIXFS.fanout, FANOUT))
}

function encodeNode(entries: readonly NamedNode[], data: string): Uint8Array {
  let links = ''
  for (const { name, packedCid, dagBytes } of entries) {
    const link = bytesField(LINK.hash, packedCid) + bytesField(LINK.name, utf8Of(name)) + field(LINK.dagBytes, dagBytes)
    links += bytesField(NODE.link, link)
  }
  return Buffer.from(links + bytesField(NODE.data, data), 'latin1')
}

/** A tag, and a number or the length of the bytes that follow. */
function field(tag: number, value: number): string {
  let bytes = String.fromCharCode(tag)
  let rest = value
  for (; rest >= 0x80; rest = Math.floor(rest / 0x80)) bytes += String.fromCharCode(0x80 + (rest % 0x80))
  return bytes + String.fromCharCode(rest)
}

const bytesField = (tag: number, bytes: string): string => field(tag, bytes.length) + bytes
