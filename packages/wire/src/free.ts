/**
 * Frees large buffers without waiting for garbage collection. The next buffer then gets memory that is still in the cache of the processor, and V8
 * collects less often.
 */

/** Smaller buffers are not worth the call, and may belong to Node's shared pool. */
const LEAST_BYTES = 32 * 1024

/** Frees the memory of `bytes`, unless they are few or only a part of their buffer. The caller must have the only view of them, which becomes empty. */
export function free(bytes: Uint8Array): void {
  const { buffer, length } = bytes
  if (length >= LEAST_BYTES && length === buffer.byteLength && buffer instanceof ArrayBuffer) buffer.transfer(0)
}
