/**
 * Reads the metadata of a file or directory from its root block. Used by the IPFS proxy. The library `ipfs-unixfs` is
 * not used for this, because it replaces a missing mode with a default.
 *
 * @see https://specs.ipfs.tech/unixfs/#dag-pb-node
 */

import type { CID } from 'multiformats/cid'
import { IpfsRequestError } from '../errors.ts'
import { DAG_PB, RAW } from './cids.ts'
import { malformedBlock } from './links.ts'
import { PbNode } from './pb-node.ts'

export interface UnixFsStat {
  readonly type: 'file' | 'directory' | 'symlink'
  /** The size of the content in bytes. 0 for a directory. */
  readonly size: number
  /** The size of this block plus the sizes that its links declare. */
  readonly cumulativeSize: number
  readonly linkCount: number
  /** The 12 permission bits. 0 if the block specifies no mode. */
  readonly mode: number
  readonly mtime?: { readonly seconds: number; readonly nanoseconds: number } | undefined
  readonly target?: Uint8Array | undefined
  /** For each link of a file, the number of content bytes below that link. */
  readonly blockSizes: readonly number[]
}

/**
 * Maps the UnixFS type number to the reported type. In order, the numbers mean raw data, directory, file, metadata,
 * symbolic link and shard.
 */
const TYPES = ['file', 'directory', 'file', 'file', 'symlink', 'directory'] as const
const FILE_TYPE = 2
const SHARD_TYPE = 5
/** The protobuf tags of the fields of a UnixFS node (first line) and of its timestamp (second line). */
const [TYPE, DATA, FILE_SIZE, BLOCK_SIZE, FANOUT, MODE, MTIME] = [0x08, 0x12, 0x18, 0x20, 0x30, 0x38, 0x42]
const [SECONDS, NANOSECONDS] = [0x08, 0x15]

/**
 * Returns the UnixFS metadata of a block.
 *
 * @throws {IpfsRequestError} with the same message as Kubo, if the block is not UnixFS
 */
export function statOf(cid: CID, bytes: Uint8Array): UnixFsStat {
  if (cid.code === RAW)
    return { type: 'file', size: bytes.length, cumulativeSize: bytes.length, linkCount: 0, mode: 0, blockSizes: [] }
  if (cid.code !== DAG_PB) throw new IpfsRequestError('not unixfs node (proto or raw)', 'bad-request')
  try {
    const node = new PbNode(bytes)
    const blockSizes: number[] = []
    const fields = new Map<number, number | Uint8Array>()
    for (const [tag, value] of fieldsOf(node.data)) {
      if (tag === BLOCK_SIZE) blockSizes.push(value as number)
      else if (tag <= MTIME) fields.set(tag, value)
    }
    const number = (tag: number) => fields.get(tag) as number | undefined
    const data = fields.get(DATA) as Uint8Array | undefined
    const kind = number(TYPE)
    if (kind === undefined) throw new Error('proto: required field unixfs.v1.pb.Data.Type not set')
    const type = TYPES[kind]
    if (type === undefined) throw new Error(`unrecognized node type: ${kind}`)
    let cumulativeSize = bytes.length
    for (let at = 0; at < node.linkCount; at++) cumulativeSize += node.size(at)
    return {
      type,
      size: type === 'directory' ? 0 : ((kind === FILE_TYPE ? number(FILE_SIZE) : data?.length) ?? 0),
      cumulativeSize,
      linkCount: node.linkCount,
      mode: (number(MODE) ?? 0) & 0o7777,
      mtime: timeOf(fields.get(MTIME) as Uint8Array | undefined),
      target: type === 'symlink' ? data : undefined,
      blockSizes
    }
  } catch (cause) {
    throw malformedBlock(cid, cause)
  }
}

function timeOf(message: Uint8Array | undefined): UnixFsStat['mtime'] {
  let seconds: number | undefined
  let nanoseconds = 0
  for (const [tag, value] of fieldsOf(message)) {
    if (tag === SECONDS) seconds = value as number
    else if (tag === NANOSECONDS) nanoseconds = Buffer.from(value as Uint8Array).readUInt32LE()
  }
  return seconds === undefined || nanoseconds >= 1e9 ? undefined : { seconds, nanoseconds }
}

/**
 * Yields the tag of each field of a protobuf message together with its value, which is either a signed integer or
 * bytes.
 */
export function* fieldsOf(message: Uint8Array = new Uint8Array()): Generator<[number, number | Uint8Array]> {
  let at = 0
  const varint = (): number => {
    for (let value = 0n, shift = 0n; shift < 70n && at < message.length; shift += 7n) {
      const byte = message[at++]!
      value |= BigInt(byte & 0x7f) << shift
      if (byte < 0x80) return Number(BigInt.asIntN(64, value))
    }
    throw new Error('a number does not end')
  }
  while (at < message.length) {
    const tag = varint()
    const wireType = tag & 7
    if (tag >= 0 && wireType === 0) {
      yield [tag, varint()]
      continue
    }
    const length = wireType === 2 ? varint() : wireType === 5 ? 4 : wireType === 1 ? 8 : -1
    if (tag < 0 || length < 0 || length > message.length - at)
      throw new Error(`the field with the tag ${tag} is invalid`)
    at += length
    yield [tag, message.subarray(at - length, at)]
  }
}

/** Returns the number of slots of a DAG-PB block that is a shard of a large directory, and otherwise undefined. */
export function fanoutOf(bytes: Uint8Array): number | undefined {
  const fields = new Map<number, unknown>()
  try {
    for (const [tag, value] of fieldsOf(new PbNode(bytes).data)) if (tag <= FANOUT) fields.set(tag, value)
  } catch {
    return undefined
  }
  return fields.get(TYPE) === SHARD_TYPE ? Number(fields.get(FANOUT) ?? 0) : undefined
}
