/**
 * Random numbers that follow from the seed. OpenSSL cannot be seeded, so TLS and keys of the types EC and RSA still
 * differ between runs. Nothing depends on their values.
 */

import crypto, { type KeyObject } from 'node:crypto'
import { type Call, type Loose, patch } from './patch.ts'
import { kernel } from './scheduler.ts'

/** The start of a private key in PKCS #8, before its 32 random bytes. */
const KEY_PREFIXES: Readonly<Record<string, string>> = {
  ed25519: '302e020100300506032b657004220420',
  x25519: '302e020100300506032b656e04220420'
}

const bytes = (length: number): Buffer => kernel.current.randomBytes(length)
const fraction = (): number => bytes(6).readUIntLE(0, 6) / 2 ** 48

function fill<T extends ArrayBufferView>(view: T, offset = 0, length = view.byteLength - offset): T {
  bytes(length).copy(new Uint8Array(view.buffer, view.byteOffset + offset, length))
  return view
}

export function replaceRandomness(): void {
  const { generateKeyPairSync } = crypto
  patch(Math, { random: fraction })
  const randomUUID = () =>
    bytes(15)
      .toString('hex')
      .replace(/(.{8})(.{4})(...)(...)/, '$1-$2-4$3-8$4-')
  patch(Object.getPrototypeOf(crypto.webcrypto), { getRandomValues: fill, randomUUID })
  patch(crypto, {
    randomBytes: bytes,
    randomFillSync: fill,
    randomUUID,
    randomInt: (min, max) =>
      max === undefined ? Math.floor(fraction() * min) : min + Math.floor(fraction() * (max - min)),
    generateKeyPairSync(type, options = {}) {
      if (!(type in KEY_PREFIXES)) return generateKeyPairSync(type, options)
      const key = Buffer.concat([Buffer.from(KEY_PREFIXES[type]!, 'hex'), bytes(32)])
      const privateKey = crypto.createPrivateKey({ key, format: 'der', type: 'pkcs8' })
      const encoded = (object: KeyObject, encoding: Loose) => (encoding ? object.export(encoding) : object)
      return {
        publicKey: encoded(crypto.createPublicKey(privateKey), options.publicKeyEncoding),
        privateKey: encoded(privateKey, options.privateKeyEncoding)
      }
    }
  })
  // These run in Node's thread pool, so the order of their results would depend on the real machine.
  const subtle = Object.getPrototypeOf(crypto.subtle)
  for (const name of Object.getOwnPropertyNames(subtle).filter((it) => it !== 'constructor')) {
    const real: Call = subtle[name]
    patch(subtle, {
      [name](...args) {
        const result = Promise.allSettled([real.apply(this, args)])
        return kernel.native('crypto', async () => {
          const [outcome] = await result
          return outcome.status === 'fulfilled' ? outcome.value : Promise.reject(outcome.reason)
        })
      }
    })
  }
}
