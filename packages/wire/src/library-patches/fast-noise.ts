/**
 * Reduces the CPU cost of libp2p's Noise encryption without changing the protocol:
 *
 * - If a key is passed as bytes, Node imports it again for every message, which takes longer than encrypting 10 KB.
 *   This patch imports each key once, as a `KeyObject`.
 * - `quiet-lengths.ts` avoids a thrown error for each received message.
 * - `fewer-copies.ts` avoids some copies of each message.
 *
 * The patch uses private fields of the encrypter. If they are not as expected, the library's own encryption is used.
 */

import { createCipheriv, createDecipheriv, createSecretKey, type KeyObject } from 'node:crypto'
import type { ConnectionEncrypter } from '@libp2p/interface'
import { Uint8ArrayList } from 'uint8arraylist'
import { type Bytes, fewerCopies, partOf, SMALL_MESSAGE_BYTES, TAG_BYTES } from './fewer-copies.ts'
import { quietLengths } from './quiet-lengths.ts'

const ALGORITHM = 'chacha20-poly1305'

/** Encrypts or decrypts one message. `ad` is the associated data. */
type Cipher = (bytes: Bytes, nonce: Uint8Array, ad: Uint8Array, key: Uint8Array, into?: Uint8Array) => Bytes

interface NoiseCrypto {
  encrypt: Cipher
  decrypt: Cipher
}

const keyObjects = new WeakMap<Uint8Array, KeyObject>()

const keyObjectOf = (key: Uint8Array): KeyObject => keyObjects.getOrInsertComputed(key, () => createSecretKey(key))

/**
 * A message with more chunks than this is concatenated first. Even a message of the maximum size usually arrives in
 * only two or three chunks.
 */
const MAX_PARTS = 4

/**
 * Returns the chunks of a message, concatenated if there are many. A peer could send each byte separately, and each
 * decrypted chunk would then occupy about a hundred bytes until it is read.
 */
function partsOf(bytes: Bytes): readonly Uint8Array[] {
  const parts = bytes instanceof Uint8Array ? [bytes] : [...bytes]
  return parts.length > MAX_PARTS ? [bytes.subarray()] : parts
}

const encrypt: Cipher = (plaintext, nonce, ad, key) => {
  const cipher = createCipheriv(ALGORITHM, keyObjectOf(key), nonce, { authTagLength: TAG_BYTES })
  cipher.setAAD(ad, { plaintextLength: plaintext.byteLength })
  const sealed = new Uint8ArrayList()
  for (const part of partsOf(plaintext)) sealed.append(cipher.update(part))
  cipher.final()
  sealed.append(cipher.getAuthTag())
  return sealed
}

/** @throws {Error} when authentication fails because the message was modified in transit */
const decrypt: Cipher = (ciphertext, nonce, ad, key) => {
  const length = ciphertext.byteLength - TAG_BYTES
  const decipher = createDecipheriv(ALGORITHM, keyObjectOf(key), nonce, { authTagLength: TAG_BYTES })
  decipher.setAAD(ad, { plaintextLength: length })
  decipher.setAuthTag(ciphertext.subarray(length))
  const text = new Uint8ArrayList()
  for (const part of partsOf(partOf(ciphertext, 0, length))) text.append(decipher.update(part))
  decipher.final()
  return text
}

/**
 * Wraps libp2p's Noise encrypter so that it uses less CPU time. The protocol is unchanged.
 *
 * @example
 * createLibp2p({ connectionEncrypters: [fastNoise(noise())] })
 */
export function fastNoise<Components>(
  make: (components: Components) => ConnectionEncrypter
): (components: Components) => ConnectionEncrypter {
  return (components) => {
    const encrypter = fewerCopies(quietLengths(make))(components)
    const { crypto } = encrypter as { crypto?: Partial<NoiseCrypto> }
    if (typeof crypto?.encrypt !== 'function' || typeof crypto.decrypt !== 'function') return encrypter
    const small = { encrypt: crypto.encrypt, decrypt: crypto.decrypt }
    crypto.encrypt = (bytes, ...rest) =>
      (bytes.byteLength < SMALL_MESSAGE_BYTES ? small : { encrypt }).encrypt(bytes, ...rest)
    crypto.decrypt = (bytes, ...rest) =>
      (bytes.byteLength < SMALL_MESSAGE_BYTES ? small : { decrypt }).decrypt(bytes, ...rest)
    return encrypter
  }
}
