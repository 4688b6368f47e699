/**
 * Deprecated exports that are kept for programs written against earlier releases. Only `index.ts` imports this file.
 */

import type { ConnectionEncrypter, Upgrader } from '@libp2p/interface'
import { quietLengths as quiet } from './library-patches/quiet-lengths.ts'

/** @deprecated Use `fastNoise`, which includes this optimization. */
export const quietLengths: typeof quiet = quiet

/**
 * @deprecated This returns the encrypter unchanged. To speed up large transfers, list `tls()` before Noise in the
 *   connection encrypters.
 */
export function bulkNoise<Components extends { readonly upgrader: Upgrader }>(
  make: (components: Components) => ConnectionEncrypter,
  _offers?: boolean
): (components: Components) => ConnectionEncrypter {
  return make
}

/**
 * Frees the memory of `bytes` if they span a whole buffer of at least 32 KiB. All views of that buffer become empty.
 *
 * @deprecated Leave buffers to the garbage collector.
 */
export function free(bytes: Uint8Array): void {
  const { buffer, length } = bytes
  if (length >= 32 * 1024 && length === buffer.byteLength && buffer instanceof ArrayBuffer) buffer.transfer(0)
}
