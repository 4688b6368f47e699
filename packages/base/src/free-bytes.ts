/**
 * Releases the memory of buffers early. Unused buffers that pile up make the garbage collector run much more often,
 * which can cost more than processing the data.
 */

/** Buffers below this size are not freed, because they may be slices of Node's shared buffer pool. */
const MIN_BYTES = 32 * 1024

/**
 * Frees a buffer's memory immediately, which leaves the buffer empty. The caller must be its only user, and every write
 * of it to a file or socket must have finished. Does nothing for a small buffer, or for a view of only part of a
 * buffer.
 */
export function freeBytes({ buffer, byteLength }: Uint8Array): void {
  if (byteLength >= MIN_BYTES && byteLength === buffer.byteLength && buffer instanceof ArrayBuffer) buffer.transfer(0)
}

/** Below this size, a mapping of its own is not worth its system calls. */
const MIN_MAPPED_BYTES = 128 * 1024

/**
 * Allocates a zeroed buffer whose memory returns to the operating system as soon as it is freed. Use it for large,
 * long-lived tables. An ordinary buffer comes from `malloc`, which often keeps freed memory, whereas V8 gives each
 * resizable buffer a mapping of its own.
 */
export const mappedBuffer = (bytes: number): ArrayBuffer =>
  bytes < MIN_MAPPED_BYTES ? new ArrayBuffer(bytes) : new ArrayBuffer(bytes, { maxByteLength: bytes })

/**
 * Number of short-lived bytes after which a minor garbage collection is forced. It is well below the 64 MiB of new
 * buffers at which V8 starts a full collection.
 */
const YOUNG_BYTES = 4 * 1024 * 1024
let youngBytes = 0

/**
 * Counts the bytes of buffers that will soon be garbage, and collects the young generation after each 4 MiB. Needs
 * Node's option `--expose-gc`, and does nothing without it.
 */
export function noteShortLived(bytes: number): void {
  youngBytes += bytes
  if (youngBytes < YOUNG_BYTES) return
  youngBytes = 0
  globalThis.gc?.({ type: 'minor' })
}
