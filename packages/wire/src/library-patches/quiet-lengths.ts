/**
 * Stops the Noise library from throwing internally while it reads. Its decoder for length prefixes throws and
 * immediately catches an error for nearly every chunk. That error costs as much as decrypting a small message. Used by
 * `fast-noise.ts`.
 *
 * The patch uses private fields of the encrypter. If they are not as expected, the connection is left unchanged.
 */

import type { ConnectionEncrypter } from '@libp2p/interface'
import { onSecured } from './on-secured.ts'

/** Noise sends a length as 2 bytes, big endian. */
const LENGTH_BYTES = 2

interface Bytes {
  readonly byteLength: number
}

interface LengthDecoder {
  /** @throws {RangeError} when the length is not complete */
  lengthDecoder: (data: Bytes) => number
  /** Returns the size of an encoded length. */
  readonly encodingLength: (length: number) => number
}

function decoderOf(connection: object): LengthDecoder | undefined {
  const { decoder } = connection as { decoder?: Partial<LengthDecoder> }
  if (typeof decoder?.lengthDecoder !== 'function' || typeof decoder.encodingLength !== 'function') return undefined
  return decoder.encodingLength(0) === LENGTH_BYTES ? (decoder as LengthDecoder) : undefined
}

function quiet(connection: object): void {
  const decoder = decoderOf(connection)
  if (decoder === undefined) return
  const decode = decoder.lengthDecoder
  // The decoder treats a length of 0 as "no message yet" and waits for more bytes, just as it does after catching the
  // error.
  decoder.lengthDecoder = (data) => (data.byteLength < LENGTH_BYTES ? 0 : decode(data))
}

/**
 * Wraps the Noise encrypter of libp2p, so that reading costs less.
 */
export function quietLengths<Components>(
  make: (components: Components) => ConnectionEncrypter
): (components: Components) => ConnectionEncrypter {
  return onSecured(make, quiet)
}
