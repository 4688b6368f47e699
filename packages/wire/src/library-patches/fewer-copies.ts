/**
 * Makes Noise copy messages less often. Used by `fast-noise.ts`.
 *
 * - Received: the library joins the chunks of each message to get memory for the text. Node's cipher does not use it.
 * - Sent: the library writes the length of each message on its own, so that each takes two system calls and two packets.
 *
 * This uses private fields of the connection. If they are not as expected, it stays unchanged.
 */

import type { ConnectionEncrypter } from '@libp2p/interface'
import type { Uint8ArrayList } from 'uint8arraylist'
import { onSecured } from './on-secured.ts'

export type Bytes = Uint8Array | Uint8ArrayList

/** Smaller messages are decrypted by WebAssembly, which uses the memory. */
export const SMALL_MESSAGE_BYTES = 800
export const TAG_BYTES = 16
const LENGTH_BYTES = 2
/** The most bytes of text in a message, whose length has 16 bits. */
const MAX_TEXT_BYTES = 0xffff - TAG_BYTES

interface NoiseConnection {
  readonly handshake: { encrypt(text: Bytes): Bytes; decrypt(sealed: Bytes): Bytes }
  readonly metrics?: Record<'encryptedPackets' | 'decryptedPackets' | 'decryptErrors', { increment(): void }>
  encrypt(text: Bytes): Bytes
  /** @param sealed - one message without its length */
  decrypt(sealed: Bytes): Bytes
}

/** Does not copy. */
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
