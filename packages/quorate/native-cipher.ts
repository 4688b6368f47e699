/**
 * ChaCha20-Poly1305 and scrypt from `node:crypto`, with the interfaces of `@noble`. `build.ts` gives them to `age-encryption`, which has no option for
 * them (`docs/decisions/0026-one-bundle.md`).
 */

import { createCipheriv, createDecipheriv, createSecretKey, type KeyObject, scryptSync } from 'node:crypto'
import { freeBytes } from '@quorate/base'

const TAG_BYTES = 16

export interface Cipher {
  encrypt(plain: Uint8Array): Uint8Array
  /** @throws if the bytes were changed, or the key is wrong */
  decrypt(sealed: Uint8Array): Uint8Array
}

/** The library uses one array for all chunks of a file. Node takes longer to examine it than a `KeyObject`. */
const keys = new WeakMap<Uint8Array, KeyObject>()

export function chacha20poly1305(keyBytes: Uint8Array, nonce: Uint8Array): Cipher {
  const key = keys.get(keyBytes) ?? createSecretKey(keyBytes)
  keys.set(keyBytes, key)
  return {
    encrypt(plain) {
      const cipher = createCipheriv('chacha20-poly1305', key, nonce, { authTagLength: TAG_BYTES })
      const encrypted = cipher.update(plain)
      const sealed = Buffer.concat([encrypted, cipher.final(), cipher.getAuthTag()])
      freeBytes(encrypted)
      return sealed
    },
    decrypt(sealed) {
      const cipher = createDecipheriv('chacha20-poly1305', key, nonce, { authTagLength: TAG_BYTES })
      cipher.setAuthTag(sealed.subarray(-TAG_BYTES))
      const plain = cipher.update(sealed.subarray(0, -TAG_BYTES))
      cipher.final()
      return plain
    }
  }
}

/** @param options - the caller limits the work factor, and with it the memory */
export function scrypt(
  password: string,
  salt: Uint8Array,
  { N, r, p, dkLen }: Readonly<Record<'N' | 'r' | 'p' | 'dkLen', number>>
): Uint8Array {
  return scryptSync(password, salt, dkLen, { N, r, p, maxmem: 128 * r * (N + p + 2) })
}
