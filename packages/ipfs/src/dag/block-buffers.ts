/**
 * A pool of reusable buffers for large blocks. Allocating a new buffer costs more than reading the block, and the
 * buffer then stays in memory until JavaScript's garbage collector gets to it.
 *
 * A *piece* is a view of a block or of a part of it. In a download, `pack-reader.ts` takes a buffer from the pool,
 * `unixfs-content.ts` marks the piece that is the only reference to that buffer, and the gateway returns the piece
 * after sending it. `block-server.ts` returns the blocks that it sends to other nodes, and `block-requests.ts` the
 * batches that it has received. A buffer that is never returned is simply garbage collected.
 */

import { freeBytes } from '@quorate/base'

/** A block of at least this size counts as large. A download that reads a large block probably reads many more. */
export const LARGE_BLOCK_BYTES = 128 * 1024
/** The size of each pooled buffer is a multiple of this. Blocks below this size do not use the pool. */
const STEP_BYTES = 32 * 1024
const MAX_SPARE_BYTES = 16 * 1024 * 1024
/** The spare buffers are dropped if no buffer has been returned for this long. */
const IDLE_MS = 10_000

/** The buffers that are in use, each with the piece that is its only reference, once that is known. */
const taken = new WeakMap<ArrayBufferLike, Uint8Array | undefined>()
/** The buffers in `taken` that came from another thread. They are freed instead of being reused. */
const adopted = new WeakSet<ArrayBufferLike>()
/** The buffers that are ready for reuse, oldest first. */
const spare: ArrayBufferLike[] = []
let spareBytes = 0
let isMapping = false
let idle: NodeJS.Timeout | undefined

/**
 * Chooses whether new buffers are resizable `ArrayBuffer`s, whose pages V8 maps directly from the operating system and
 * releases again. That is slower than normal buffers, which use `malloc`. But if thousands of normal buffers are not
 * returned to the pool, they fragment the `malloc` heap by hundreds of MiB.
 */
export function mapBlockBuffers(isOn: boolean): void {
  isMapping = isOn
}

/** Returns a buffer for a block of this size, from the pool if possible. The buffer is not initialized. */
export function takeBlockBuffer(bytes: number): Buffer {
  if (bytes < STEP_BYTES) return Buffer.allocUnsafeSlow(bytes)
  const size = Math.ceil(bytes / STEP_BYTES) * STEP_BYTES
  // Batches have any size, so a buffer that is a little larger will do.
  const at = spare.findLastIndex(({ byteLength }) => byteLength >= size && byteLength <= 1.5 * size)
  const [used] = at < 0 ? [] : spare.splice(at, 1)
  spareBytes -= used?.byteLength ?? 0
  const buffer =
    used ?? (isMapping ? new ArrayBuffer(size, { maxByteLength: size }) : Buffer.allocUnsafeSlow(size).buffer)
  taken.set(buffer, undefined)
  return Buffer.from(buffer, 0, bytes)
}

/**
 * Registers a block that has a buffer to itself but did not come from the pool. When the block is returned, its buffer
 * is freed.
 */
export function adoptBlock(block: Uint8Array): Uint8Array {
  if (block.length < STEP_BYTES) return block
  taken.set(block.buffer, undefined)
  adopted.add(block.buffer)
  return block
}

/** Declares that this piece is the only reference to its buffer, so that `returnPiece` may recycle the buffer. */
export function markOnlyUse(piece: Uint8Array): void {
  if (taken.has(piece.buffer)) taken.set(piece.buffer, piece)
}

/**
 * Whether this piece is the only reference to a pooled buffer. If so, the buffer may be transferred to another thread.
 */
export const isOnlyUse = (piece: Uint8Array): boolean => taken.get(piece.buffer) === piece

/** Declares that several pieces refer to this block's buffer, so that the buffer is never reused. */
export function markShared(block: Uint8Array): void {
  taken.delete(block.buffer)
}

/** Returns a copy of a block that has its buffer to itself. */
export function copyOfBlock(block: Uint8Array): Uint8Array {
  const copy = takeBlockBuffer(block.length)
  copy.set(block)
  markOnlyUse(copy)
  return copy
}

/**
 * Returns the buffer of a block to the pool. The caller must have the only reference to it. This is `markOnlyUse`
 * followed by `returnPiece`.
 */
export function returnBlock(block: Uint8Array): void {
  markOnlyUse(block)
  returnPiece(block)
}

/**
 * Returns the buffer of a piece to the pool. The caller must not use the piece afterwards. Does nothing unless the
 * buffer belongs to the pool and the piece was marked with `markOnlyUse`.
 */
export function returnPiece(piece: Uint8Array): void {
  const { buffer } = piece
  if (!isOnlyUse(piece)) return
  taken.delete(buffer)
  if (adopted.has(buffer)) freeBytes(new Uint8Array(buffer))
  else keepSpare(buffer)
}

function keepSpare(buffer: ArrayBufferLike): void {
  spare.push(buffer)
  spareBytes += buffer.byteLength
  while (spareBytes > MAX_SPARE_BYTES) spareBytes -= spare.shift()!.byteLength
  idle = idle?.refresh() ?? setTimeout(dropSpare, IDLE_MS).unref()
}

function dropSpare(): void {
  spare.length = 0
  spareBytes = 0
}
