/**
 * Gives the memory of buffers back early. Buffers that wait for garbage collection make it run much more often, which can cost more than the
 * work on them.
 */

/** Smaller buffers may be parts of Node's shared pool. */
const MIN_BYTES = 32 * 1024

/** Empties the buffer. The caller must be its only user, and all writes of it must have ended. Ignores a small buffer, and a view of a part of one. */
export function freeBytes({ buffer, byteLength }: Uint8Array): void {
  if (byteLength >= MIN_BYTES && byteLength === buffer.byteLength && buffer instanceof ArrayBuffer) buffer.transfer(0)
}

/** Well below the 64 MiB of new buffers at which V8 starts a full collection. */
const YOUNG_BYTES = 4 * 1024 * 1024
let youngBytes = 0

/** Counts the bytes of buffers that will soon be garbage, and collects the young generation after each 4 MiB. Needs Node's option `--expose-gc`, and does nothing without it. */
export function noteShortLived(bytes: number): void {
  youngBytes += bytes
  if (youngBytes < YOUNG_BYTES) return
  youngBytes = 0
  globalThis.gc?.({ type: 'minor' })
}
