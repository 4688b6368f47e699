/**
 * Computes the CRC-32 checksums of the blocks in packs. `@node-rs/crc32` is three times as fast as Node's
 * implementation, but takes 6 MB of memory, so it is only loaded when the first large block arrives. The package is an
 * optional dependency, because it has native code only for common systems.
 */

import { createRequire } from 'node:module'
import { crc32 } from 'node:zlib'
import { orUndefined } from '@quorate/base'

type Crc32 = (bytes: Uint8Array) => number

const LARGE_BYTES = 64 * 1024

let fastest: Crc32 | undefined

export function checksumOf(bytes: Uint8Array): number {
  if (bytes.length >= LARGE_BYTES) fastest ??= loadNative() ?? crc32
  return (fastest ?? crc32)(bytes)
}

function loadNative(): Crc32 | undefined {
  return orUndefined(() => (createRequire(import.meta.url)('@node-rs/crc32') as typeof import('@node-rs/crc32')).crc32)
}
