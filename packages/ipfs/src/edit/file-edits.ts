/**
 * Changes the content, mode or time of a file. Chunks that a write does not touch are neither read nor stored again.
 *
 * A small write follows Kubo's steps, and so gives the same CID: it overwrites the existing chunks in place, and links
 * the remaining bytes to the root as new chunks. A large write is never read. Its DAG is linked between what remains of
 * the file on both sides. A truncated file starts again from nothing, whereas Kubo leaves an empty chunk in it.
 */

import { MAX_BLOCK_BYTES, RAW, unpackCid } from '../dag/cids.ts'
import { encodeFileFields, encodeLeaf, type FileFields, type FilePart } from '../import/dag-pb.ts'
import { MAX_CHILDREN } from '../import/unixfs.ts'
import type { FileStat } from '../types.ts'
import { type CidFormat, type DecodedBlock, type EditBlocks, type Link, malformed, VERSION_0 } from './edit-blocks.ts'
import { TreeEditError, type WriteOptions } from './edits.ts'
import { CHUNK_BYTES } from './write-data.ts'

/** The size of Kubo's write buffer. Above it, Kubo's chunks depend on how the data happens to arrive. */
const SMALL_WRITE_BYTES = 2 * 1024 * 1024
/** A write that would change more blocks than this in place is treated like a large one. */
const MAX_BLOCKS_IN_PLACE = 64
/** A changed node keeps at most this many links. The root of the trickle layout has a few more than `MAX_CHILDREN`. */
const MAX_LINKS = 256
/** Parts of even sizes need at most 23 searches for a group. Parts that need more than this are grouped by position. */
const MAX_GROUP_SEARCHES = 24
const MAX_DEPTH = 64
/** The zeros of a gap take almost no space, but whoever reads the file has to go through them. */
const MAX_GAP_BYTES = 16 * 1024 ** 3

/** A node has either content or parts, although empty data may occur beside parts. */
export interface FileNode extends Omit<FileFields, 'type'> {
  readonly type: FileFields['type'] | 'bytes'
  readonly format: CidFormat
}

export const emptyFile = (format: CidFormat): FileNode => ({
  type: 'file',
  format,
  data: undefined,
  parts: [],
  stat: undefined
})

const bytesOf = (parts: readonly FilePart[]): number => parts.reduce((sum, part) => sum + part.fileBytes, 0)

export const sizeOf = ({ data, parts }: FileNode): number => (data?.length ?? 0) + bytesOf(parts)

export const hasRawLeaves = ({ format }: FileNode, { rawLeaves }: WriteOptions): boolean =>
  rawLeaves ?? format.version === 1

/** @throws {TreeEditError} if the offset is invalid, or too far beyond the end of the file */
export function checkOffset(file: FileNode, { offset = 0, truncate }: WriteOptions): void {
  if (!Number.isSafeInteger(offset) || offset < 0)
    throw new TreeEditError('invalid', `the offset of a write must be a whole number that is not negative: ${offset}`)
  if (offset - (truncate ? 0 : sizeOf(file)) > MAX_GAP_BYTES)
    throw new TreeEditError('too-large', `the offset ${offset} is more than 16 GiB beyond the end of the file`)
}

export class FileEditor {
  readonly #blocks: EditBlocks
  /** The format of new chunks, and of the nodes that group them. */
  readonly #format: CidFormat
  readonly #rawLeaves: boolean

  constructor(blocks: EditBlocks, format: CidFormat, rawLeaves = format.version === 1) {
    this.#blocks = blocks
    this.#format = format
    this.#rawLeaves = rawLeaves
  }

  /** @throws {TreeEditError} `malformed` if the block is not part of a file, or its sizes are impossible */
  nodeOf({ link, type, format, data, links, blockSizes, stat }: DecodedBlock): FileNode {
    if (type === 'directory' || type === 'shard') throw malformed(link, 'a file links to a folder')
    const parts = links.map((part, at) => ({ ...part, name: '', fileBytes: blockSizes[at]! }))
    const node = { type, format, data, parts, stat }
    if (
      links.length !== blockSizes.length ||
      blockSizes.some((size) => size < 0) ||
      !Number.isSafeInteger(sizeOf(node))
    )
      throw malformed(link, 'the sizes of its chunks are wrong')
    return parts.length > 0 && data?.length ? this.#append({ ...node, parts: [] }, parts) : node
  }

  /** Sets the mode or the time. As in Kubo, a file of one block then has a version 0 CID, and is no raw block. */
  restyle(file: FileNode, changes: FileStat): Link {
    const stat = { ...file.stat, ...changes }
    // A raw block may be too large to get a header.
    const node = sizeOf(file) > MAX_BLOCK_BYTES - 64 && file.type === 'bytes' ? this.#append(file, []) : file
    const format = node.parts.length === 0 ? VERSION_0 : node.format
    return this.#store({ ...node, stat, format, type: node.type === 'bytes' ? 'file' : node.type })
  }

  /** @param now - the new time of the file, if it has a time */
  async write(file: FileNode, options: WriteOptions, data: FilePart, now: FileStat): Promise<Link> {
    checkOffset(file, options)
    const { offset = 0, truncate } = options
    const isSmall = data.fileBytes <= SMALL_WRITE_BYTES
    let node = truncate ? { ...emptyFile(this.#format), stat: file.stat } : file
    if (offset > sizeOf(node)) node = this.#append(node, this.#zeros(offset - sizeOf(node)))
    if (!Number.isSafeInteger(offset + data.fileBytes)) throw new TreeEditError('too-large', 'the file is too large')
    if (data.fileBytes > 0 && offset === sizeOf(node)) {
      const parts = isSmall || offset === 0 ? await this.#partsOf(data) : [data]
      node = this.#append(node, parts)
    } else if (data.fileBytes > 0) {
      const inPlace = isSmall ? await this.#writeInPlace(node, offset, data) : undefined
      node = inPlace ?? (await this.#splice(node, offset, data))
    }
    if (node !== file && sizeOf(node) + sizeOf(file) > 0 && node.stat?.mtime !== undefined)
      node = { ...node, stat: { ...node.stat, ...now } }
    const [only] = node.parts
    const isPlain = !node.stat?.mode && node.stat?.mtime === undefined
    if (this.#rawLeaves && isPlain && node.parts.length === 1 && unpackCid(only!.packedCid).code === RAW) return only!
    return this.#store(node)
  }

  async #open(part: FilePart, depth: number): Promise<FileNode> {
    if (depth > MAX_DEPTH) throw malformed(part, `its file has more than ${MAX_DEPTH} levels`)
    const node = this.nodeOf(await this.#blocks.open(part))
    if (node.type === 'symlink' || sizeOf(node) !== part.fileBytes)
      throw malformed(part, `it is not a part of a file with ${part.fileBytes} bytes, as its parent says`)
    return node
  }

  async #partsOf(data: FilePart): Promise<readonly FilePart[]> {
    if (unpackCid(data.packedCid).code === RAW) return [data]
    const { parts } = await this.#open(data, 0)
    return parts.length === 0 ? [data] : parts
  }

  #store(node: FileNode): FilePart {
    const { type, format, data } = node
    const parts = this.#grouped(node.parts)
    const link =
      type === 'bytes'
        ? this.#blocks.make(data!, [], format, RAW)
        : this.#blocks.make(encodeFileFields({ ...node, type, parts }), parts, format)
    return { ...link, name: '', fileBytes: sizeOf(node) }
  }

  #chunk(bytes: Uint8Array, isRaw = this.#rawLeaves): FilePart {
    const link = isRaw
      ? this.#blocks.make(bytes, [], this.#format, RAW)
      : this.#blocks.make(encodeLeaf([bytes], 'raw'), [], this.#format)
    return { ...link, name: '', fileBytes: bytes.length }
  }

  #parent(parts: readonly FilePart[]): FilePart {
    return this.#store({ ...emptyFile(this.#format), parts })
  }

  /** Adds parts at the end. Content in the node itself becomes its first part, because Kubo would not read it. */
  #append(node: FileNode, parts: readonly FilePart[]): FileNode {
    if (node.type !== 'bytes' && !node.data?.length) return { ...node, parts: [...node.parts, ...parts] }
    const own = this.#store({ ...node, stat: undefined })
    return { ...node, type: 'file', data: undefined, parts: [own, ...parts] }
  }

  /** Returns parts with this many zero bytes. They share their blocks, so there are only a few new blocks. */
  #zeros(bytes: number): FilePart[] {
    const rest = bytes % CHUNK_BYTES
    const parts = rest > 0 ? [this.#chunk(new Uint8Array(rest))] : []
    let unit: FilePart | undefined
    for (let count = Math.floor(bytes / CHUNK_BYTES); count > 0; count = Math.floor(count / MAX_CHILDREN)) {
      unit = unit === undefined ? this.#chunk(new Uint8Array(CHUNK_BYTES)) : this.#parent(repeat(unit, MAX_CHILDREN))
      parts.unshift(...repeat(unit, count % MAX_CHILDREN))
    }
    return parts
  }

  /** Returns undefined if the write touches too many blocks. */
  async #writeInPlace(file: FileNode, offset: number, data: FilePart): Promise<FileNode | undefined> {
    const pieces: Uint8Array[] = []
    for (const part of await this.#partsOf(data)) {
      const chunk = await this.#open(part, 0)
      if (chunk.parts.length > 0) return undefined
      pieces.push(chunk.data ?? new Uint8Array())
    }
    const bytes = Buffer.concat(pieces)
    let blocksLeft = MAX_BLOCKS_IN_PLACE
    // `start` is the position of the node relative to the first byte of the write.
    const overwrite = async (node: FileNode, start: number, depth: number): Promise<FileNode | undefined> => {
      if (node.parts.length === 0) {
        const content = Buffer.from(node.data!)
        bytes.copy(content, Math.max(0, -start), Math.max(0, start))
        return { ...node, data: content }
      }
      const parts = [...node.parts]
      let position = start
      for (const [at, part] of parts.entries()) {
        if (part.fileBytes > 0 && position < bytes.length && position + part.fileBytes > 0) {
          const changed =
            --blocksLeft < 0 ? undefined : await overwrite(await this.#open(part, depth), position, depth + 1)
          if (changed === undefined) return undefined
          parts[at] = this.#store(changed)
        }
        position += part.fileBytes
      }
      return { ...node, parts }
    }
    const node = await overwrite(file, -offset, 0)
    const added: FilePart[] = []
    for (let at = sizeOf(file) - offset; at < bytes.length; at += CHUNK_BYTES)
      added.push(this.#chunk(bytes.subarray(at, at + CHUNK_BYTES), this.#rawLeaves || file.type === 'bytes'))
    return node !== undefined && added.length > 0 ? this.#append(node, added) : node
  }

  async #splice(file: FileNode, offset: number, data: FilePart): Promise<FileNode> {
    const before = await this.#slice(file, 0, offset, 0)
    const after = await this.#slice(file, offset + data.fileBytes, sizeOf(file), 0)
    const middle = before.length + after.length === 0 ? await this.#partsOf(data) : [data]
    return { ...file, type: 'file', data: undefined, parts: [...before, ...middle, ...after] }
  }

  /** Returns parts with the bytes of a node from `from` up to `to`. Only the parts at the two ends are read. */
  async #slice(node: FileNode, from: number, to: number, depth: number): Promise<FilePart[]> {
    if (from >= to) return []
    if (node.parts.length === 0) return [this.#chunk(node.data!.subarray(from, to), node.type === 'bytes')]
    const parts: FilePart[][] = []
    let start = 0
    for (const part of node.parts) {
      const [first, last] = [Math.max(from - start, 0), Math.min(to - start, part.fileBytes)]
      start += part.fileBytes
      if (first >= last) continue
      const isWhole = last - first === part.fileBytes
      parts.push(isWhole ? [part] : await this.#slice(await this.#open(part, depth), first, last, depth + 1))
    }
    return parts.flat()
  }

  /**
   * Reduces the number of parts to `MAX_LINKS`, by moving runs of them into new nodes. It chooses the run that is the
   * largest multiple of its largest part. A part thus only moves down into a node that is many times its size, which
   * keeps the DAG shallow without reading anything to learn the depths of the parts.
   */
  #grouped(all: readonly FilePart[]): readonly FilePart[] {
    let parts = [...all]
    for (let searches = 0; parts.length > MAX_LINKS; ) {
      if (parts.length > 16 * MAX_LINKS || ++searches > MAX_GROUP_SEARCHES) {
        const many = parts
        parts = Array.from({ length: Math.ceil(many.length / MAX_CHILDREN) }, (_, at) =>
          this.#parent(many.slice(at * MAX_CHILDREN, (at + 1) * MAX_CHILDREN))
        )
        continue
      }
      this.#blocks.charge((parts.length * MAX_CHILDREN) / 4)
      let best = { start: 0, length: 0, ratio: 0 }
      for (let start = 0; start < parts.length; start++) {
        let [sum, largest] = [0, 0]
        for (let length = 1; length <= MAX_CHILDREN && start + length <= parts.length; length++) {
          const weight = parts[start + length - 1]!.fileBytes + 1
          sum += weight
          largest = Math.max(largest, weight)
          if (length > 1 && sum / largest > best.ratio) best = { start, length, ratio: sum / largest }
        }
      }
      parts.splice(best.start, best.length, this.#parent(parts.slice(best.start, best.start + best.length)))
    }
    return parts
  }
}

const repeat = (part: FilePart, count: number): FilePart[] => new Array<FilePart>(count).fill(part)
