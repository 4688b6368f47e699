/**
 * Reads the content of a UnixFS file. Used by `unixfs-exporter.ts` in place of the function of the library, which leaves a rejected promise behind if a block
 * below the second level cannot be read or is malformed. That would end the process.
 */

import { type ExportContentOptions, exporter, type ReadableStorage } from 'ipfs-unixfs-exporter'
import type { CID } from 'multiformats/cid'
import { IpfsRequestError } from '../errors.ts'
import { BLOCK_WORK, unlimited } from './allowance.ts'
import { markOnlyUse } from './block-buffers.ts'
import { MAX_BLOCK_BYTES, RAW, unpackCid } from './cids.ts'
import { type BlockSource, type FileNode, memoryOf, readNode, type UnixFsNode } from './unixfs-node.ts'

/** A node from the cache comes without waiting for a turn. So a turn is taken before this many links are opened, where a node counts as `NODE_LINKS`. */
const LINKS_PER_TURN = 2048
const NODE_LINKS = 32
/** The memory of a `Part` without the characters of its link. */
const PART_BYTES = 160

/** A block of the file that was not yielded yet. */
export interface Part {
  /** As `packCid` makes it. */
  readonly link: string
  /** The place of its first byte in the file, and the number of bytes in it and below it. */
  readonly start: number
  readonly size: number
  reading?: Promise<Block>
}

interface Block {
  readonly cid: CID
  readonly node: UnixFsNode | Uint8Array
  /** Its memory. */
  readonly bytes: number
}

/**
 * Yields the bytes of a part of the file in their order.
 *
 * @throws the error of `blocks`
 * @throws {IpfsRequestError} `corrupt` if a block does not have the size that the one above it says
 */
export async function* readContent(
  root: CID,
  file: FileNode,
  blocks: BlockSource,
  { offset: from = 0, length = file.size - from, blockReadConcurrency = 1 }: ExportContentOptions
): AsyncGenerator<Uint8Array, void, undefined> {
  if (!Number.isSafeInteger(file.size))
    throw new IpfsRequestError(`cannot read ${root}: a file cannot have ${file.size} bytes`, 'corrupt')
  const to = from + length
  const within = (bytes: Uint8Array, start: number): Uint8Array =>
    bytes.subarray(Math.max(0, from - start), Math.max(0, to - start))

  const { allowance = unlimited } = blocks
  const read = async ({ link }: Part): Promise<Block> => {
    const cid = unpackCid(link)
    const node = await readNode(blocks, cid)
    const bytes = node instanceof Uint8Array ? node.length : memoryWithData(node)
    allowance.hold(bytes)
    return { cid, node, bytes }
  }

  /** The next one is the last. */
  const waiting: Part[] = []
  let readingCount = 0
  /** @returns the bytes in the block itself */
  const open = (cid: CID, node: FileNode, start: number): Uint8Array => {
    const parts = partsOf(cid, node, start, from, to)
    for (const part of parts.reverse()) waiting.push(part)
    allowance.hold(parts.reduce((sum, part) => sum + memoryOfPart(part), 0))
    return within(node.data, start)
  }

  let linkCount = 0
  const needsTurn = ({ links }: FileNode): boolean => {
    if (links.length > 0) linkCount += NODE_LINKS + links.length
    if (linkCount < LINKS_PER_TURN) return false
    linkCount = 0
    return true
  }

  // A reader that stops early gives nothing back, because its request ends.
  const rootBytes = memoryWithData(file)
  allowance.hold(rootBytes)
  if (needsTurn(file)) await allowance.turn(BLOCK_WORK + 4 * file.links.length)
  const first = open(root, file, 0)
  if (first.length > 0) yield first
  for (;;) {
    const maxReading = allowance.isShort ? 0 : blockReadConcurrency
    for (let at = waiting.length - 1; at >= 0 && readingCount < maxReading; at--) {
      const part = waiting[at]!
      if (part.reading !== undefined) continue
      part.reading = read(part)
      // It may fail before it is awaited, or never be awaited.
      part.reading.catch(() => undefined)
      readingCount++
    }
    const part = waiting.pop()
    if (part === undefined) return allowance.hold(-rootBytes)
    const { start, size, reading } = part
    const { cid, node, bytes } = await (reading ?? read(part))
    if (reading !== undefined) readingCount--
    let piece: Uint8Array
    if (node instanceof Uint8Array) {
      // The library says why the block is malformed.
      if (cid.code !== RAW) await exporter(cid, only(node))
      if (cid.code !== RAW || node.length !== size) throw corrupt(cid)
      piece = within(node, start)
    } else {
      if (node.type !== 'file' || node.size !== size) throw corrupt(cid)
      if (needsTurn(node)) await allowance.turn(8 * BLOCK_WORK + 4 * node.links.length)
      piece = open(cid, node, start)
    }
    markOnlyUse(piece)
    if (piece.length > 0) yield piece
    allowance.hold(-bytes - memoryOfPart(part))
  }
}

/** The children of a node that have bytes of the file between `from` and `to`. @param start - the place of the node in the file */
export function partsOf(cid: CID, { data, links, ends }: FileNode, start: number, from: number, to: number): Part[] {
  if (links.length !== ends.length) throw corrupt(cid)
  const parts: Part[] = []
  for (let index = firstAbove(ends, from - start); index < ends.length; index++) {
    const at = ends[index - 1] ?? data.length
    if (start + at >= to) break
    const size = ends[index]! - at
    // Empty blocks are left out, because a few of them can be a tree without end.
    if (size > 0) parts.push({ link: links[index]!, start: start + at, size })
  }
  return parts
}

export const memoryOfPart = ({ link }: Part): number => PART_BYTES + link.length

/** The bytes of a file keep their whole block in memory. */
const memoryWithData = (node: UnixFsNode): number =>
  memoryOf(node) + (node.type === 'file' ? Math.min(node.data.buffer.byteLength, MAX_BLOCK_BYTES) : 0)

/** The position of the first of the ascending numbers that is greater than the value. */
function firstAbove(numbers: Float64Array, value: number): number {
  let [low, high] = [0, numbers.length]
  while (low < high) {
    const middle = (low + high) >>> 1
    if (numbers[middle]! > value) high = middle
    else low = middle + 1
  }
  return low
}

export const corrupt = (cid: CID): IpfsRequestError =>
  new IpfsRequestError(`block ${cid} is not the part of a file that the block above it describes`, 'corrupt')

/** A store with one block. */
export const only = (bytes: Uint8Array): ReadableStorage => ({
  async *get() {
    yield bytes
  }
})
