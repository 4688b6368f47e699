/**
 * Encodes the dag-pb nodes of an upload: files and their chunks, symbolic links, directories, and the blocks into which
 * a large directory is split. Fields are built as strings with one byte per character, which is faster than using many
 * small buffers.
 *
 * @see https://ipld.io/specs/codecs/dag-pb/spec/ and https://specs.ipfs.tech/unixfs/ for the fields
 */

import { bytesOfName } from '@quorate/base/byte-names'
import type { FileStat } from '../types.ts'

/**
 * Protobuf tags: `NODE` for the fields of a dag-pb node, `LINK` for those of a link, and `UNIXFS` for those of the
 * UnixFS data inside a node.
 */
const NODE = { data: 0x0a, link: 0x12 } as const
const LINK = { hash: 0x0a, name: 0x12, dagBytes: 0x18 } as const
const UNIXFS = {
  type: 0x08,
  content: 0x12,
  fileSize: 0x18,
  partSize: 0x20,
  hashType: 0x28,
  fanout: 0x30,
  mode: 0x38,
  mtime: 0x42
} as const
const TIME = { seconds: 0x08, nanoseconds: 0x15 } as const
const TYPES = { raw: 0, directory: 1, file: 2, symlink: 4, shard: 5 } as const
export const MURMUR3_X64_64 = 0x22

/** One chunk of a file, as the list of pieces in which it arrived. */
export type Chunk = readonly Uint8Array[]

export const lengthOf = (chunk: Chunk): number => chunk.reduce((sum, { length }) => sum + length, 0)

/** A link to a DAG node, as it is stored in its parent. */
export interface NamedNode {
  readonly name: string
  /** The CID, encoded with `packCid`, because a CID object takes six times as much memory. */
  readonly packedCid: string
  /** Total size of this block and all blocks below it. A block that is linked several times is counted each time. */
  readonly dagBytes: number
}

/** A child of a node in a file's DAG. */
export interface FilePart extends NamedNode {
  /** Number of bytes of file content in this child's subtree. */
  readonly fileBytes: number
}

/** Returns the UTF-8 bytes of a name as a string with one byte per character. */
export const utf8Of = (text: string): string => (/^[ -~]*$/.test(text) ? text : bytesOfName(text).toString('latin1'))

/** Encodes a leaf node that contains a copy of the chunk. */
export function encodeLeaf(chunk: Chunk, type: 'raw' | 'file', stat?: FileStat): Uint8Array {
  const length = lengthOf(chunk)
  const before = field(UNIXFS.type, TYPES[type]) + (length > 0 ? field(UNIXFS.content, length) : '')
  const after = field(UNIXFS.fileSize, length) + statFields(stat, 'file')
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

export function encodeFile(parts: readonly FilePart[], fileBytes: number, stat?: FileStat): Uint8Array {
  const sizes = parts.map((part) => field(UNIXFS.partSize, part.fileBytes)).join('')
  const data = field(UNIXFS.type, TYPES.file) + field(UNIXFS.fileSize, fileBytes) + sizes
  return encodeNode(parts, data + statFields(stat, 'file'))
}

/** The fields of any node of a file, or of a symbolic link. */
export interface FileFields {
  readonly type: 'raw' | 'file' | 'symlink'
  /** Empty data is stored as an empty field, which Kubo leaves behind when it truncates a file. */
  readonly data: Uint8Array | undefined
  readonly parts: readonly FilePart[]
  readonly stat: FileStat | undefined
}

/** Encodes a node that an edit has changed. Unlike the nodes of an upload, it may have any combination of fields. */
export function encodeFileFields({ type, data, parts, stat }: FileFields): Uint8Array {
  const content = data === undefined ? '' : bytesField(UNIXFS.content, Buffer.from(data).toString('latin1'))
  const fileBytes = parts.reduce((sum, part) => sum + part.fileBytes, data?.length ?? 0)
  const size = type === 'symlink' ? '' : field(UNIXFS.fileSize, fileBytes)
  const sizes = parts.map((part) => field(UNIXFS.partSize, part.fileBytes)).join('')
  return encodeNode(parts, field(UNIXFS.type, TYPES[type]) + content + size + sizes + statFields(stat, 'file'))
}

/** @param entries - must be sorted by the UTF-8 bytes of their names */
export const encodeDirectory = (entries: readonly NamedNode[], stat?: FileStat): Uint8Array =>
  encodeNode(entries, field(UNIXFS.type, TYPES.directory) + statFields(stat, 'directory'))

export function encodeSymlink(target: Buffer, stat?: FileStat): Uint8Array {
  const data = field(UNIXFS.type, TYPES.symlink) + bytesField(UNIXFS.content, target.toString('latin1'))
  return encodeNode([], data + statFields(stat, 'symlink'))
}

/**
 * Encodes one block (a shard) of a large directory that is split into a hash tree (HAMT).
 *
 * @param slots - for each link, the number of the hash bucket that it occupies in this shard. The numbers must be in
 *   ascending order.
 */
export function encodeShard(
  links: readonly NamedNode[],
  slots: readonly number[],
  fanout: number,
  stat?: FileStat
): Uint8Array {
  // The bitfield has one bit for each slot, and is written as a big-endian number without leading zeros.
  const bits = new Array<number>((slots.at(-1)! >> 3) + 1).fill(0)
  for (const slot of slots) bits[bits.length - 1 - (slot >> 3)]! |= 1 << (slot & 7)
  const data = field(UNIXFS.type, TYPES.shard) + bytesField(UNIXFS.content, String.fromCharCode(...bits))
  const shape = field(UNIXFS.hashType, MURMUR3_X64_64) + field(UNIXFS.fanout, fanout)
  return encodeNode(links, data + shape + statFields(stat, 'directory'))
}

/**
 * Encodes the mode and the modification time. As in Kubo, the mode is never stored for a symbolic link. A mode without
 * any permission bits is stored for a directory, but left out for a file.
 */
function statFields(stat: FileStat | undefined, type: 'file' | 'directory' | 'symlink'): string {
  if (stat === undefined) return ''
  const { mode = 0, mtime, mtimeNsecs = 0 } = stat
  // The mode arrives in the format of Go, which has setuid, setgid and the sticky bit in bits 23, 22 and 20. Move these
  // three bits to their POSIX positions.
  const permissions = (mode & 0o777) | ((mode >>> 12) & 0o6000) | ((mode >>> 11) & 0o1000)
  const hasMode = type === 'directory' ? mode !== 0 : type === 'file' && permissions !== 0
  const modeField = hasMode ? field(UNIXFS.mode, permissions) : ''
  if (mtime === undefined) return modeField
  // A time before 1970 is negative, and protobuf encodes a negative number in 64-bit two's complement. `field` cannot
  // do that, so the seconds are encoded here.
  let time = String.fromCharCode(TIME.seconds)
  let rest = BigInt.asUintN(64, BigInt(mtime))
  for (; rest >= 0x80n; rest >>= 7n) time += String.fromCharCode(0x80 + Number(rest & 0x7fn))
  time += String.fromCharCode(Number(rest))
  if (mtimeNsecs > 0)
    time += String.fromCharCode(TIME.nanoseconds, ...[0, 8, 16, 24].map((shift) => (mtimeNsecs >>> shift) & 0xff))
  return modeField + bytesField(UNIXFS.mtime, time)
}

/** Returns the number of bytes that a link takes in its node, without encoding the link. */
export function linkLength(name: string, { packedCid, dagBytes }: Omit<NamedNode, 'name'>): number {
  const framed = (length: number): number => field(0, length).length + length
  return framed(framed(packedCid.length) + framed(utf8Of(name).length) + field(0, dagBytes).length)
}

function encodeNode(entries: readonly NamedNode[], data: string): Uint8Array {
  let links = ''
  for (const { name, packedCid, dagBytes } of entries) {
    const link = bytesField(LINK.hash, packedCid) + bytesField(LINK.name, utf8Of(name)) + field(LINK.dagBytes, dagBytes)
    links += bytesField(NODE.link, link)
  }
  return Buffer.from(links + bytesField(NODE.data, data), 'latin1')
}

/**
 * Encodes a protobuf tag followed by a varint. The varint is either the field's value or the length of the bytes that
 * follow.
 */
function field(tag: number, value: number): string {
  let bytes = String.fromCharCode(tag)
  let rest = value
  for (; rest >= 0x80; rest = Math.floor(rest / 0x80)) bytes += String.fromCharCode(0x80 + (rest % 0x80))
  return bytes + String.fromCharCode(rest)
}

const bytesField = (tag: number, bytes: string): string => field(tag, bytes.length) + bytes
