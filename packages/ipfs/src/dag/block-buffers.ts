/**
 * Lets downloads read large blocks into the same memory again and again. New memory costs more than the read, and waits long for garbage collection.
 * `pack-reader.ts` takes a buffer, `unixfs-content.ts` says which piece of a file is its only use, and the gateway returns that piece when it is sent.
 * `block-server.ts` does both for other nodes, and `direct/` takes buffers for what they send. A buffer that is not returned is ordinary garbage.
 */

import { freeBytes } from '@quorate/base'

/** A download that reads such a block probably reads many more. */
export const LARGE_BLOCK_BYTES = 128 * 1024
/** Smaller blocks get new memory. The sizes of buffers are multiples of this. */
const STEP_BYTES = 32 * 1024
const MAX_SPARE_BYTES = 16 * 1024 * 1024
/** Spare buffers are given up after this time without a return. */
const IDLE_MS = 10_000

const taken = new WeakSet<ArrayBufferLike>()
/** Those among them that have come from another thread. */
const adopted = new WeakSet<ArrayBufferLike>()
const onlyUses = new WeakSet<Uint8Array>()
/** By their size. */
const spare = new Map<number, ArrayBufferLike[]>()
let spareBytes = 0
let isMapping = false
let idle: NodeJS.Timeout | undefined

/**
 * Whether new buffers are resizable ones, whose pages V8 takes from the system and gives back. That is slower. But if thousands of buffers of `malloc`
 * are not returned, they leave holes of hundreds of MiB in its heap.
 */
export function mapBlockBuffers(isOn: boolean): void {
  isMapping = isOn
}

/** The buffer has any content. */
export function takeBlockBuffer(bytes: number): Buffer {
  if (bytes < STEP_BYTES) return Buffer.allocUnsafeSlow(bytes)
  const size = Math.ceil(bytes / STEP_BYTES) * STEP_BYTES
  const used = spare.get(size)?.pop()
  if (used !== undefined) spareBytes -= size
  const buffer =
    used ?? (isMapping ? new ArrayBuffer(size, { maxByteLength: size }) : Buffer.allocUnsafeSlow(size).buffer)
  taken.add(buffer)
  return Buffer.from(buffer, 0, bytes)
}

/** For a block with a buffer of its own, which is freed when it is returned. */
export function adoptBlock(block: Uint8Array): Uint8Array {
  if (block.length >= STEP_BYTES) for (const set of [taken, adopted]) set.add(block.buffer)
  return block
}

/** Declares that nothing but this piece refers to its block. */
export function markOnlyUse(piece: Uint8Array): void {
  if (taken.has(piece.buffer)) onlyUses.add(piece)
}

/** Whether the buffer of this piece may move to another thread. */
export const isOnlyUse = (piece: Uint8Array): boolean => onlyUses.has(piece) && taken.has(piece.buffer)

/** Declares that several pieces refer to this block, so that its buffer is never used again. */
export function markShared(block: Uint8Array): void {
  taken.delete(block.buffer)
}

/** `markOnlyUse` and `returnPiece` in one. */
export function returnBlock(block: Uint8Array): void {
  markOnlyUse(block)
  returnPiece(block)
}

/** The caller must not use the piece afterwards. Does nothing unless it is the only use of a taken buffer. */
export function returnPiece(piece: Uint8Array): void {
  const { buffer } = piece
  if (!onlyUses.delete(piece) || !taken.delete(buffer)) return
  if (adopted.has(buffer)) freeBytes(new Uint8Array(buffer))
  else keepSpare(buffer)
}

function keepSpare(buffer: ArrayBufferLike): void {
  if (spareBytes + buffer.byteLength > MAX_SPARE_BYTES) dropSpare()
  const sameSize = spare.get(buffer.byteLength) ?? []
  sameSize.push(buffer)
  spare.set(buffer.byteLength, sameSize)
  spareBytes += buffer.byteLength
  idle = idle?.refresh() ?? setTimeout(dropSpare, IDLE_MS).unref()
}

function dropSpare(): void {
  spare.clear()
  spareBytes = 0
}
