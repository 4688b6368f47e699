/**
 * Decodes one block of a file, folder or symbolic link. The block may come from anybody, so everything that `walk.ts`
 * relies on is checked here. The UnixFS library is not used, because `quorate-ctl` does not depend on it.
 *
 * @see https://specs.ipfs.tech/unixfs/
 */

import { DAG_PB, PbNode, RAW } from '@quorate/backup/blocks'
import { ByteReader } from '@quorate/base'
import type { CID } from 'multiformats/cid'
import { errorMessage } from '../io.ts'

/** The content itself cannot be unpacked, so that another attempt would fail in the same way. */
export class BadContentError extends Error {
  static override readonly name = 'BadContentError'
  override readonly name = 'BadContentError'
}

export interface UnixfsNode {
  readonly type: 'file' | 'folder' | 'symlink'
  /** The bytes of the file that this block contains, or the target of a symbolic link. It is a view of the block. */
  readonly data: Uint8Array
  /** Undefined if the block has no links. */
  readonly links?: PbNode | undefined
  /** For a file, the number of bytes below each link. */
  readonly partSizes: readonly number[]
  /** For a file, the number of bytes in this block and below it. */
  readonly size: number
  /** In a sharded folder, the length of the branch number that precedes each name. Otherwise 0. */
  readonly digits: number
  readonly mode?: number | undefined
  readonly mtimeSeconds?: number | undefined
}

/** The types of UnixFS, by their number. Number 3 was reserved for metadata, and is not in use. */
const TYPES = ['file', 'folder', 'file', undefined, 'symlink', 'folder'] as const
const SHARD_TYPE = 5
/** The protobuf tags of the fields of a UnixFS message. */
const [TYPE, DATA, PART_SIZE, PACKED_PART_SIZES, FANOUT, MODE, MTIME] = [0x08, 0x12, 0x20, 0x22, 0x30, 0x38, 0x42]
const [SECONDS, NANOSECONDS] = [0x08, 0x15]

/** @throws {BadContentError} if the block is not valid UnixFS */
export function decodeNode(cid: CID, block: Uint8Array): UnixfsNode {
  if (cid.code === RAW) return { type: 'file', data: block, partSizes: [], size: block.length, digits: 0 }
  try {
    if (cid.code !== DAG_PB) throw new Error(`it has the codec 0x${cid.code.toString(16)}`)
    return decodeMessage(new PbNode(block))
  } catch (cause) {
    throw new BadContentError(`${cid} is neither a file nor a folder: ${errorMessage(cause)}`, { cause })
  }
}

function decodeMessage(node: PbNode): UnixfsNode {
  let data: Uint8Array = new Uint8Array()
  let [typeNumber, fanout] = [-1, 0]
  let mode: number | undefined
  let mtimeSeconds: number | undefined
  const partSizes: number[] = []
  for (const reader = new ByteReader(node.data ?? data); reader.remaining > 0; ) {
    const tag = reader.varint()
    if (tag === TYPE) typeNumber = reader.varint()
    else if (tag === DATA) data = reader.bytes()
    else if (tag === PART_SIZE) partSizes.push(reader.varint())
    else if (tag === PACKED_PART_SIZES)
      for (const packed = new ByteReader(reader.bytes()); packed.remaining > 0; ) partSizes.push(packed.varint())
    else if (tag === FANOUT) fanout = reader.varint()
    else if (tag === MODE) mode = reader.varint()
    else if (tag === MTIME) mtimeSeconds = decodeTime(new ByteReader(reader.bytes()))
    else skipField(reader, tag)
  }
  const type = TYPES[typeNumber]
  if (type === undefined) throw new Error('it has no known UnixFS type')
  if (typeNumber === SHARD_TYPE && fanout < 2) throw new Error(`a sharded folder cannot have ${fanout} branches`)
  if (type !== 'folder' && node.linkCount !== (type === 'file' ? partSizes.length : 0))
    throw new Error(`it has ${node.linkCount} links, but gives the sizes of ${partSizes.length}`)
  const size = partSizes.reduce((sum, bytes) => sum + bytes, data.length)
  if (!Number.isSafeInteger(size)) throw new Error(`a file cannot have ${size} bytes`)
  const digits = typeNumber === SHARD_TYPE ? (fanout - 1).toString(16).length : 0
  return { type, data, links: node.linkCount > 0 ? node : undefined, partSizes, size, digits, mode, mtimeSeconds }
}

function decodeTime(reader: ByteReader): number {
  let [seconds, nanoseconds] = [0n, 0]
  while (reader.remaining > 0) {
    const tag = reader.varint()
    if (tag === NANOSECONDS) nanoseconds = Buffer.from(reader.raw(4)).readUInt32LE()
    else if (tag !== SECONDS) skipField(reader, tag)
    else {
      // A time before 1970 is a negative number of 64 bits, which `reader.varint` would refuse.
      seconds = 0n
      for (let shift = 0n, byte = 0x80; byte >= 0x80 && shift < 70n; shift += 7n) {
        byte = reader.u8()
        seconds |= BigInt(byte & 0x7f) << shift
      }
    }
  }
  return Number(BigInt.asIntN(64, seconds)) + nanoseconds / 1e9
}

function skipField(reader: ByteReader, tag: number): void {
  const wireType = tag % 8
  if (wireType === 0) reader.skipVarint()
  else if (wireType === 2) reader.bytes()
  else if (wireType === 1 || wireType === 5) reader.skip(wireType === 1 ? 8 : 4)
  else throw new Error(`it has a field with the tag ${tag}`)
}
