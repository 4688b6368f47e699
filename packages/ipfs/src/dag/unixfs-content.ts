/** Reads a range of a UnixFS file, and checks that each block has the size that its parent declares. */

import type { CID } from 'multiformats/cid'
import { IpfsRequestError } from '../errors.ts'
import { BLOCK_WORK, unlimited } from './allowance.ts'
import { markOnlyUse } from './block-buffers.ts'
import { MAX_BLOCK_BYTES, RAW, unpackCid } from './cids.ts'
import { type BlockSource, type FileNode, memoryOf, readNode, type UnixFsNode } from './unixfs-node.ts'

/**
 * After processing this many links, the reader pauses so that other requests can run (`Allowance.turn`). Reading a
 * block includes such a pause, but taking a node from the cache does not. Without this limit, a cached DAG could block
 * the thread. For each node that has links, `NODE_LINKS` is added to the count.
 */
const LINKS_PER_TURN = 2048
const NODE_LINKS = 32
/** The estimated memory of a `Part`, excluding the characters of its link. */
const PART_BYTES = 160
const BLOCKS_AT_ONCE = 8

export interface OpenFile extends FileNode {
  readonly cid: CID
  readonly blocks: BlockSource
}

/** A subtree of the file's DAG (a block and its descendants) whose content has not been yielded yet. */
export interface Part {
  /** The CID of the block, encoded by `packCid`. */
  readonly link: string
  /**
   * The offset of the part's first byte in the file. `size` is the number of content bytes in the block and its
   * descendants.
   */
  readonly start: number
  readonly size: number
  reading?: Promise<Block>
}

interface Block {
  readonly cid: CID
  readonly node: UnixFsNode | Uint8Array
  /** The memory that the decoded block occupies. */
  readonly bytes: number
}

/**
 * Yields the bytes of a range of the file, in order.
 *
 * @throws any error from reading `blocks`
 * @throws {IpfsRequestError} `corrupt` if a block does not have the size that its parent declares
 */
export async function* readContent(file: OpenFile, from: number, to: number): AsyncGenerator<Uint8Array, void> {
  const { cid: root, blocks } = file
  if (!Number.isSafeInteger(file.size))
    throw new IpfsRequestError(`cannot read ${root}: a file cannot have ${file.size} bytes`, 'corrupt')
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

  /** A stack of the parts that remain to be read. The next part is at the end. */
  const waiting: Part[] = []
  let readingCount = 0
  /**
   * Pushes onto `waiting` those children of a node that overlap the requested range. A node can also contain file data
   * itself. The function returns the part of that data that lies in the range.
   */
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

  // The memory of the root is charged to the request's memory budget (`allowance`). If the consumer stops early, the
  // charge is never taken back. That is harmless, because the request then ends, and its budget is discarded.
  const rootBytes = memoryWithData(file)
  allowance.hold(rootBytes)
  if (needsTurn(file)) await allowance.turn(BLOCK_WORK + 4 * file.links.length)
  const first = open(root, file, 0)
  if (first.length > 0) yield first
  for (;;) {
    const maxReading = allowance.isShort ? 0 : BLOCKS_AT_ONCE
    for (let at = waiting.length - 1; at >= 0 && readingCount < maxReading; at--) {
      const part = waiting[at]!
      if (part.reading !== undefined) continue
      part.reading = read(part)
      // This prevents an unhandled rejection, because the read may fail before it is awaited, or never be awaited.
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

/**
 * Returns the children of a node that contain bytes of the file between the offsets `from` and `to`.
 *
 * @param start - the offset of the node's first byte in the file
 */
export function partsOf(cid: CID, { data, links, ends }: FileNode, start: number, from: number, to: number): Part[] {
  if (links.length !== ends.length) throw corrupt(cid)
  const parts: Part[] = []
  for (let index = firstAbove(ends, from - start); index < ends.length; index++) {
    const at = ends[index - 1] ?? data.length
    if (start + at >= to) break
    const size = ends[index]! - at
    // Children without content are skipped. Otherwise a few empty blocks, each with many links to the next, could form
    // a tree that takes practically forever to walk.
    if (size > 0) parts.push({ link: links[index]!, start: start + at, size })
  }
  return parts
}

export const memoryOfPart = ({ link }: Part): number => PART_BYTES + link.length

/**
 * Returns the memory that a decoded node occupies, including its file data. The data is a view into the buffer of the
 * node's block, so that whole buffer stays in memory and is counted.
 */
const memoryWithData = (node: UnixFsNode): number =>
  memoryOf(node) + (node.type === 'file' ? Math.min(node.data.buffer.byteLength, MAX_BLOCK_BYTES) : 0)

/** Returns the index of the first number that is greater than `value`. The numbers must be in ascending order. */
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
