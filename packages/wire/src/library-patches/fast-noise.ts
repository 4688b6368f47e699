/**
 * Makes the Noise encryption of libp2p cheaper, without a change of its protocol. Used by the application when it creates a host.
 *
 * - Node prepares a key that is given as bytes again for each message, which takes longer than encrypting 10 KB. `KeyObject`s are prepared once.
 * - `quiet-lengths.ts` avoids an error for each received message, and `fewer-copies.ts` some copies of it.
 *
 * This uses private fields of the encrypter. If they are not as expected, the library encrypts the messages itself.
 */

import { createCipheriv, createDecipheriv, createSecretKey, type KeyObject } from 'node:crypto'
import type { ConnectionEncrypter } from '@libp2p/interface'
import { Uint8ArrayList } from 'uint8arraylist'
import { type Bytes, fewerCopies, partOf, SMALL_MESSAGE_BYTES, TAG_BYTES } from './fewer-copies.ts'
import { quietLengths } from './quiet-lengths.ts'

const ALGORITHM = 'chacha20-poly1305'

/** Encrypts or decrypts one message. `ad`: associated data. */
type Cipher = (bytes: Bytes, nonce: Uint8Array, ad: Uint8Array, key: Uint8Array, into?: Uint8Array) => Bytes

interface NoiseCrypto {
  encrypt: Cipher
  decrypt: Cipher
}

const keyObjects = new WeakMap<Uint8Array, KeyObject>()

function keyObjectOf(key: Uint8Array): KeyObject {
  let object = keyObjects.get(key)
  if (object === undefined) {
    object = createSecretKey(key)
    keyObjects.set(key, object)
  }
  return object
}

/** A message of the largest size usually arrives in two or three parts. */
const MAX_PARTS = 4

/** Joins many parts to one. A peer can send each byte on its own, and each part of the text would take a hundred bytes until it is read. */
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

/** @throws {Error} when the message was changed on its way */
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
 * Wraps the Noise encrypter of libp2p.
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
