/**
 * Removes unnecessary copies and writes from the Noise library. Used by `fast-noise.ts`.
 *
 * - When receiving, the library concatenates the chunks of each message to get a buffer for the plaintext. Node's
 *   cipher does not use that buffer, so the patch skips this step.
 * - When sending, the library writes each length prefix separately, so a message takes two system calls and two
 *   packets. The patch writes the prefix and the message together.
 *
 * The patch uses private fields of the connection. If they are not as expected, the connection is left unchanged.
 */

import type { ConnectionEncrypter } from '@libp2p/interface'
import type { Uint8ArrayList } from 'uint8arraylist'
import { onSecured } from './on-secured.ts'

export type Bytes = Uint8Array | Uint8ArrayList

/**
 * Messages below this size are decrypted by the library's WebAssembly cipher, which does need the concatenated buffer.
 */
export const SMALL_MESSAGE_BYTES = 800
export const TAG_BYTES = 16
const LENGTH_BYTES = 2
/**
 * Maximum size of the plaintext in one message. The length prefix has 16 bits, and also covers the authentication tag.
 */
const MAX_TEXT_BYTES = 0xffff - TAG_BYTES

interface NoiseConnection {
  readonly handshake: { encrypt(text: Bytes): Bytes; decrypt(sealed: Bytes): Bytes }
  readonly metrics?: Record<'encryptedPackets' | 'decryptedPackets' | 'decryptErrors', { increment(): void }>
  encrypt(text: Bytes): Bytes
  /** @param sealed - one encrypted message without its length prefix */
  decrypt(sealed: Bytes): Bytes
}

/** Returns a range of `bytes` without copying it. */
export const partOf = (bytes: Bytes, start: number, end: number): Bytes =>
  bytes instanceof Uint8Array ? bytes.subarray(start, end) : bytes.sublist(start, end)

function copyLess(secured: object): void {
  const connection = secured as NoiseConnection
  const { handshake, metrics, decrypt } = connection
  if (typeof handshake?.encrypt !== 'function' || typeof handshake.decrypt !== 'function') return

  connection.encrypt = (text) => {
    const chunks: Uint8Array[] = []
    for (let at = 0; at < text.byteLength; at += MAX_TEXT_BYTES) {
      const sealed = handshake.encrypt(partOf(text, at, Math.min(at + MAX_TEXT_BYTES, text.byteLength)))
      metrics?.encryptedPackets.increment()
      const length = Buffer.allocUnsafe(LENGTH_BYTES)
      length.writeUInt16BE(sealed.byteLength)
      chunks.push(length, ...(sealed instanceof Uint8Array ? [sealed] : sealed))
    }
    return Buffer.concat(chunks)
  }

  connection.decrypt = (sealed) => {
    if (sealed.byteLength < SMALL_MESSAGE_BYTES) return decrypt.call(connection, sealed)
    try {
      const text = handshake.decrypt(sealed)
      metrics?.decryptedPackets.increment()
      return text
    } catch (error) {
      metrics?.decryptErrors.increment()
      throw error
    }
  }
}

export function fewerCopies<Components>(
  make: (components: Components) => ConnectionEncrypter
): (components: Components) => ConnectionEncrypter {
  return onSecured(make, copyLess)
}
