/** Exports of earlier releases that programs may still use. Only `index.ts` imports this file. */

import type { ConnectionEncrypter, Upgrader } from '@libp2p/interface'
import { quietLengths as quiet } from './library-patches/quiet-lengths.ts'

/** @deprecated Use `fastNoise`, which includes it. */
export const quietLengths: typeof quiet = quiet

/** @deprecated Returns the encrypter unchanged. For large transfers, put `tls()` before it in the list of encrypters. */
export function bulkNoise<Components extends { readonly upgrader: Upgrader }>(
  make: (components: Components) => ConnectionEncrypter,
  _offers?: boolean
): (components: Components) => ConnectionEncrypter {
  return make
}

/** @deprecated Leave buffers to garbage collection. This frees `bytes` if they are a whole buffer of at least 32 KiB, and empties all views of it. */
export function free(bytes: Uint8Array): void {
  const { buffer, length } = bytes
  if (length >= 32 * 1024 && length === buffer.byteLength && buffer instanceof ArrayBuffer) buffer.transfer(0)
}
