/**
 * Streams the content of a UnixFS file with backpressure, and checks that each block has the size that its parent
 * declares. Neighbouring blocks are requested together, a limited distance ahead of the consumer.
 */

import { addToCount } from '@quorate/base'
import type { CID } from 'multiformats/cid'
import { IpfsRequestError } from '../errors.ts'
import { BLOCK_WORK, unlimited } from './allowance.ts'
import { markOnlyUse } from './block-buffers.ts'
import { MAX_BLOCK_BYTES, RAW, unpackCid } from './cids.ts'
import { corrupt, memoryOfPart, type OpenFile, type Part, partsOf } from './unixfs-content.ts'
import { cachedNode, type FileNode, leafNode, memoryOf, nodeOf, type UnixFsNode } from './unixfs-node.ts'

/**
 * After processing this many links, the reader pauses so that other requests can run (`Allowance.turn`). Reading a
 * block includes such a pause, but taking a node from the cache does not. Without this limit, a cached DAG could block
 * the thread. For each node that has links, `NODE_LINKS` is added to the count.
 */
const LINKS_PER_TURN = 2048
const NODE_LINKS = 32
/**
 * A *batch* is the blocks that are requested together, and at most two are ahead of the consumer. Many consumers stop
 * early, so batches start small, and grow with the bytes that have been consumed.
 */
const MIN_BATCH_BYTES = 512 * 1024
const MAX_BATCH_BYTES = 2 * 1024 * 1024
const MAX_BATCH_BLOCKS = 16
/**
 * Large writes cost the kernel less, so runs grow while the consumer takes each within `PROMPT_MS`. A slow consumer
 * gets small runs, because its progress can be seen only when it has taken a whole one.
 */
const MIN_RUN_BYTES = 128 * 1024
const MAX_RUN_BYTES = 1024 * 1024
const PROMPT_MS = 10

/** The part of a file to read. `offset` and `length` are in bytes. */
export interface ContentRange {
  readonly offset?: number
  /** The number of bytes to read. The default is the rest of the file. */
  readonly length?: number
}

interface Block {
  readonly cid: CID
  /** Undefined if the block is neither raw nor UnixFS. */
  readonly node: UnixFsNode | undefined
  /** The memory that the decoded block occupies. */
  readonly bytes: number
  /** The buffer into which the block was read, which it may share with others of its batch. */
  readonly buffer: ArrayBufferLike | undefined
}

interface Waiting extends Part {
  reading?: Block | Promise<Block>
  /** The parts whose blocks were requested together with this one. */
  batch?: readonly Waiting[]
}

/** Yields the pieces of `runsOf` one by one. */
export async function* contentOf(file: OpenFile, range?: ContentRange): AsyncGenerator<Uint8Array> {
  for await (const run of runsOf(file, range)) for (const piece of run) yield piece
}

/**
 * Yields the bytes of a part of a file, in *runs* of pieces that have already been read. For a symbolic link, the
 * content is the link's target path.
 *
 * @throws any error from reading the file's blocks
 * @throws {IpfsRequestError} `corrupt` if a block does not have the size that its parent declares
 */
export async function* runsOf(
  file: OpenFile,
  { offset: from = 0, length = file.size - from }: ContentRange = {}
): AsyncGenerator<readonly Uint8Array[]> {
  if (length <= 0) return
  if (!Number.isSafeInteger(file.size))
    throw new IpfsRequestError(`cannot read ${file.cid}: a file cannot have ${file.size} bytes`, 'corrupt')
  const to = from + length
  const { allowance = unlimited } = file.blocks
  const parts = new WaitingParts(file, from, to)
  const within = (bytes: Uint8Array, start: number): Uint8Array =>
    bytes.subarray(Math.max(0, from - start), Math.max(0, to - start))

  let linkCount = 0
  const needsTurn = ({ links }: FileNode): boolean => {
    if (links.length > 0) linkCount += NODE_LINKS + links.length
    if (linkCount < LINKS_PER_TURN) return false
    linkCount = 0
    return true
  }

  // If the consumer stops early, the memory that was charged to `allowance` is never taken back. That is harmless,
  // because the request then ends, and its budget is discarded.
  const rootBytes = memoryOf(file) + Math.min(file.data.buffer.byteLength, MAX_BLOCK_BYTES)
  allowance.hold(rootBytes)
  if (needsTurn(file)) await allowance.turn(BLOCK_WORK + 4 * file.links.length)
  parts.addBelow(file.cid, file, 0)
  if (from < file.data.length) yield [within(file.data, 0)]
  let run = newRun(MIN_RUN_BYTES)
  for (let part = parts.next(); part !== undefined; part = parts.next()) {
    const { start, size } = part
    const { cid, node, bytes, buffer } = part.reading instanceof Promise ? await part.reading : part.reading!
    if (node?.type !== 'file' || node.size !== size) throw corrupt(cid)
    if (needsTurn(node)) await allowance.turn(8 * BLOCK_WORK + 4 * node.links.length)
    parts.addBelow(cid, node, start)
    const piece = within(node.data, start)
    if (parts.release(part, buffer)) markOnlyUse(piece)
    if (piece.length > 0) run.pieces.push(piece)
    run.bytes += piece.length
    run.heldBytes += bytes + memoryOfPart(part)
    if (run.bytes > 0 && run.bytes < run.maxBytes && parts.hasNext) continue
    const beganMs = performance.now()
    if (run.bytes > 0) yield run.pieces
    allowance.hold(-run.heldBytes)
    run = newRun(performance.now() - beganMs < PROMPT_MS ? run.maxBytes + run.bytes : MIN_RUN_BYTES)
  }
  allowance.hold(-rootBytes)
}

const newRun = (maxBytes: number) => ({
  pieces: [] as Uint8Array[],
  bytes: 0,
  heldBytes: 0,
  maxBytes: Math.min(maxBytes, MAX_RUN_BYTES)
})

/** The parts of a range that have not been consumed yet, and the reads of those that come next. */
class WaitingParts {
  readonly #blocks: OpenFile['blocks']
  readonly #from: number
  readonly #to: number
  /** The next part is at the end. */
  readonly #stack: Waiting[] = []
  #readingCount = 0
  /** For each buffer, the number of its blocks that have not been consumed. */
  readonly #uses = new Map<ArrayBufferLike, number>()

  constructor({ blocks }: OpenFile, from: number, to: number) {
    this.#blocks = blocks
    this.#from = from
    this.#to = to
  }

  /** Adds those children of a node that overlap the range. */
  addBelow(cid: CID, node: FileNode, start: number): void {
    const parts = partsOf(cid, node, start, this.#from, this.#to)
    if (parts.length === 0) return
    for (const part of parts.reverse()) this.#stack.push(part)
    this.#blocks.allowance?.hold(parts.reduce((sum, part) => sum + memoryOfPart(part), 0))
  }

  /** Whether the block of the next part has arrived. */
  get hasNext(): boolean {
    const reading = this.#stack.at(-1)?.reading
    return reading !== undefined && !(reading instanceof Promise)
  }

  /** Takes the next part, whose read has begun by then. */
  next(): Waiting | undefined {
    const stack = this.#stack
    const next = stack.at(-1)
    if (next === undefined) return undefined
    const isShort = this.#blocks.allowance?.isShort === true
    const batchBytes = isShort ? 0 : Math.min(MAX_BATCH_BYTES, Math.max(MIN_BATCH_BYTES, next.start - this.#from))
    for (let at = stack.length - 1; at >= 0 && stack[at]!.start - next.start <= batchBytes; ) {
      if (stack.length - at > MAX_BATCH_BLOCKS + 1) break
      if (stack[at]!.reading !== undefined) at--
      else {
        // A deep DAG leaves reads behind at each level, so their total has a limit too.
        const isFull = this.#readingCount > 3 * MAX_BATCH_BLOCKS
        if (isFull && stack[at] !== next) break
        this.#begin(at, isFull ? 0 : batchBytes)
      }
    }
    this.#readingCount--
    return stack.pop()
  }

  /**
   * Notes that a block has been consumed. Returns whether it was the last one in its buffer. That is known only when
   * the whole batch has arrived, because a block that still waits for its turn may lie in the same buffer.
   */
  release({ batch = [] }: Waiting, buffer: ArrayBufferLike | undefined): boolean {
    if (buffer === undefined) return false
    addToCount(this.#uses, buffer, -1)
    return !this.#uses.has(buffer) && !batch.some(({ reading }) => reading instanceof Promise)
  }

  /** Begins to read the part at this index of the stack, and those that follow it within `batchBytes`. */
  #begin(first: number, batchBytes: number): void {
    const [blocks, stack] = [this.#blocks, this.#stack]
    const [unread, cids]: [Waiting[], CID[]] = [[], []]
    for (let at = first; at > first - MAX_BATCH_BLOCKS && at >= 0; at--) {
      const part = stack[at]!
      if (at < first && (part.reading !== undefined || part.start - stack[first]!.start >= batchBytes)) break
      this.#readingCount++
      const cid = unpackCid(part.link)
      const node = cachedNode(blocks, cid)
      if (node !== undefined) part.reading = this.#hold(cid, node)
      else cids[unread.push(part) - 1] = cid
    }
    if (cids.length === 0) return
    for (const [at, reading] of (blocks.readEach?.(cids) ?? cids.map((cid) => blocks.read(cid))).entries()) {
      const [part, cid] = [unread[at]!, cids[at]!]
      const block = reading.then((bytes) => (part.reading = this.#hold(cid, nodeOf(blocks, cid, bytes), bytes)))
      // This prevents an unhandled rejection, because the read may fail before it is awaited, or never be awaited.
      block.catch(() => undefined)
      part.reading = block
      part.batch = unread
    }
  }

  #hold(cid: CID, decoded: UnixFsNode | Uint8Array, read?: Uint8Array): Block {
    const node = decoded instanceof Uint8Array ? (cid.code === RAW ? leafNode(decoded) : undefined) : decoded
    const bytes = (node === undefined ? 0 : memoryOf(node)) + (read?.length ?? 0)
    this.#blocks.allowance?.hold(bytes)
    if (read !== undefined) addToCount(this.#uses, read.buffer, 1)
    return { cid, node, bytes, buffer: read?.buffer }
  }
}
