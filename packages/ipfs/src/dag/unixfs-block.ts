/**
 * Decodes one block of a file, folder or symbolic link. Everything that reads or edits UnixFS uses this decoder, so
 * that all commands and APIs agree on what a block means (decision 0093).
 *
 * @see https://specs.ipfs.tech/unixfs/#dag-pb-node
 */

import { ByteReader } from '@quorate/base'
import { fieldsOf, readInteger } from '@quorate/base/protobuf'
import type { CID } from 'multiformats/cid'
import { IpfsRequestError } from '../errors.ts'
import { DAG_PB, RAW } from './cids.ts'
import { malformedBlock } from './links.ts'
import { PbNode } from './pb-node.ts'

/** The types of UnixFS, in the order of their numbers. */
const KINDS = ['raw', 'directory', 'file', 'metadata', 'symlink', 'shard'] as const
/** The protobuf tags of the fields of a UnixFS node (first two lines) and of its timestamp (third line). */
const [TYPE, DATA, FILE_SIZE, BLOCK_SIZE, PACKED_BLOCK_SIZES] = [0x08, 0x12, 0x18, 0x20, 0x22]
const [HASH_TYPE, FANOUT, MODE, MTIME] = [0x28, 0x30, 0x38, 0x42]
const [SECONDS, NANOSECONDS] = [0x08, 0x15]

export const NO_BYTES = new Uint8Array()
const NO_LINKS = new PbNode(NO_BYTES)

/** The numbers in a block are untrusted input, so they may have any size. */
export class UnixFsBlock {
  /** The type that the block declares. `bytes` stands for a block with the codec `raw`. */
  readonly kind: 'bytes' | (typeof KINDS)[number] = 'bytes'
  /** The part of a file that precedes its links, or the target of a symbolic link. It is a view of the block. */
  readonly data: Uint8Array | undefined
  readonly links: PbNode = NO_LINKS
  /** For each link of a file, the number of content bytes below that link. */
  readonly blockSizes: number[] = []
  /** The number of slots in a shard, which is one block of a large directory. */
  readonly fanout: number = 0
  readonly hashType: number = 0
  /** The 12 permission bits. */
  readonly mode: number | undefined
  readonly mtime: { readonly seconds: number; readonly nanoseconds: number } | undefined
  readonly #fileSize: number = 0
  readonly #length: number

  /** @throws {IpfsRequestError} with the same message as Kubo, if the block is not UnixFS */
  constructor(cid: CID, bytes: Uint8Array) {
    this.#length = bytes.length
    if (cid.code === RAW) {
      this.data = bytes
      return
    }
    if (cid.code !== DAG_PB) throw new IpfsRequestError('not unixfs node (proto or raw)', 'bad-request')
    try {
      this.links = new PbNode(bytes)
      let type: number | undefined
      for (const [tag, value] of fieldsOf(this.links.data ?? NO_BYTES)) {
        if (tag === TYPE) type = Number(value)
        else if (tag === DATA) this.data = value as Uint8Array
        else if (tag === FILE_SIZE) this.#fileSize = Number(value)
        else if (tag === BLOCK_SIZE) this.blockSizes.push(Number(value))
        else if (tag === PACKED_BLOCK_SIZES) this.#unpackSizes(new ByteReader(value as Uint8Array))
        else if (tag === HASH_TYPE) this.hashType = Number(value)
        else if (tag === FANOUT) this.fanout = Number(value)
        else if (tag === MODE) this.mode = Number(value) & 0o7777
        else if (tag === MTIME) this.mtime = timeOf(value as Uint8Array)
      }
      if (type === undefined) throw new Error('proto: required field unixfs.v1.pb.Data.Type not set')
      if (type >= KINDS.length) throw new Error(`unrecognized node type: ${type}`)
      this.kind = KINDS[type]!
    } catch (cause) {
      throw malformedBlock(cid, cause)
    }
  }

  get type(): 'file' | 'directory' | 'symlink' {
    if (this.kind === 'directory' || this.kind === 'shard') return 'directory'
    return this.kind === 'symlink' ? 'symlink' : 'file'
  }

  /** The size that Kubo lists. Reading a file relies on `data` and `blockSizes` instead. */
  get size(): number {
    if (this.type === 'directory') return 0
    return this.kind === 'file' ? this.#fileSize : (this.data?.length ?? 0)
  }

  /** The size of this block plus the sizes that its links declare. */
  get cumulativeSize(): number {
    return this.#length + this.links.linkedBytes
  }

  /** Returns the name of a directory's entry, or undefined if the link leads to another shard of the directory. */
  entryName(index: number): string | undefined {
    const name = this.links.name(index) ?? ''
    // In a shard, each name follows the number of its slot.
    return this.kind === 'shard' ? name.slice((this.fanout - 1).toString(16).length) || undefined : name
  }

  #unpackSizes(reader: ByteReader): void {
    while (reader.remaining > 0) this.blockSizes.push(Number(readInteger(reader)))
  }
}

function timeOf(message: Uint8Array): UnixFsBlock['mtime'] {
  let seconds: number | undefined
  let nanoseconds = 0
  for (const [tag, value] of fieldsOf(message)) {
    if (tag === SECONDS) seconds = Number(BigInt.asIntN(64, BigInt(value as number | bigint)))
    else if (tag === NANOSECONDS) nanoseconds = Buffer.from(value as Uint8Array).readUInt32LE()
  }
  return seconds === undefined || nanoseconds >= 1e9 ? undefined : { seconds, nanoseconds }
}
