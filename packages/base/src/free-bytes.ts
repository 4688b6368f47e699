/**
 * Gives the memory of a buffer back at once. Buffers that wait for garbage collection make it run much more often, which can cost more than the
 * work on them.
 */

/** Smaller buffers may be parts of Node's shared pool. */
const MIN_BYTES = 32 * 1024

/** Empties the buffer. The caller must be its only user, and all writes of it must have ended. Ignores a small buffer, and a view of a part of one. */
export function freeBytes({ buffer, byteLength }: Uint8Array): void {
  if (byteLength >= MIN_BYTES && byteLength === buffer.byteLength && buffer instanceof ArrayBuffer) buffer.transfer(0)
}
