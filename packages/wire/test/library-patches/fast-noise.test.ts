/** Tests that `fastNoise` keeps to the protocol of the library that it wraps. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { describe, it } from 'node:test'
import { noise } from '@chainsafe/libp2p-noise'
import { tcp } from '@libp2p/tcp'
import { yamux } from '@libp2p/yamux'
import { createLibp2p, type Libp2p, type Libp2pOptions } from 'libp2p'
import { Uint8ArrayList } from 'uint8arraylist'
import { fastNoise } from '../../src/library-patches/fast-noise.ts'
import type { Bytes } from '../../src/library-patches/fewer-copies.ts'

const PROTOCOL = '/echo/1'
/** Around the size at which the cipher changes, and the largest message of Noise. */
const SIZES = [1, 700, 783, 784, 785, 800, 5000, 65_518, 65_519, 65_520, 300_000]

const openHost = (encrypter: NonNullable<Libp2pOptions['connectionEncrypters']>[number]): Promise<Libp2p> =>
  createLibp2p({
    addresses: { listen: ['/ip4/127.0.0.1/tcp/0'] },
    transports: [tcp()],
    connectionEncrypters: [encrypter],
    streamMuxers: [yamux()]
  })

type Cipher = (bytes: Bytes, nonce: Uint8Array, ad: Uint8Array, key: Uint8Array) => Bytes

/** The functions for large messages. */
function ciphers(): { readonly encrypt: Cipher; readonly decrypt: Cipher } {
  const crypto = {
    encrypt: (): never => assert.fail('a large message is encrypted by the library'),
    decrypt: (): never => assert.fail('a large message is decrypted by the library')
  }
  fastNoise(() => ({ crypto, secureInbound: () => undefined, secureOutbound: () => undefined }) as never)({})
  return crypto as unknown as { encrypt: Cipher; decrypt: Cipher }
}

describe('fastNoise', () => {
  it('talks to a host without it', async () => {
    const [plain, fast] = await Promise.all([openHost(noise()), openHost(fastNoise(noise()))])
    try {
      await plain.handle(PROTOCOL, (stream) => stream.addEventListener('message', ({ data }) => stream.send(data)))
      const stream = await fast.dialProtocol(plain.getMultiaddrs(), PROTOCOL)
      for (const size of SIZES) {
        const sent = randomBytes(size)
        const received: Uint8Array[] = []
        let missing = size
        const complete = new Promise<void>((resolve) => {
          const take = ({ data }: { data: { subarray(): Uint8Array; byteLength: number } }) => {
            received.push(data.subarray())
            missing -= data.byteLength
            if (missing > 0) return
            stream.removeEventListener('message', take)
            resolve()
          }
          stream.addEventListener('message', take)
        })
        stream.send(sent)
        await complete
        assert.deepEqual(Buffer.concat(received), sent)
      }
    } finally {
      await Promise.all([plain.stop(), fast.stop()])
    }
  })

  it('refuses a message that was changed on its way', () => {
    const { encrypt, decrypt } = ciphers()
    const [key, nonce, nothing] = [randomBytes(32), randomBytes(12), new Uint8Array()]
    const text = randomBytes(2000)
    const sealed = encrypt(text, nonce, nothing, key).subarray()
    assert.deepEqual(Buffer.from(decrypt(sealed, nonce, nothing, key).subarray()), text)
    sealed[1000]! ^= 1
    assert.throws(() => decrypt(sealed, nonce, nothing, key))
  })
  it('keeps no pieces of a message that arrives byte by byte', () => {
    const { encrypt, decrypt } = ciphers()
    const [key, nonce, nothing] = [randomBytes(32), randomBytes(12), new Uint8Array()]
    const text = randomBytes(5000)
    const sealed = Buffer.from(encrypt(text, nonce, nothing, key).subarray())
    const bytes = Array.from(sealed, (_byte, at) => sealed.subarray(at, at + 1))
    const parts = [...(decrypt(new Uint8ArrayList(...bytes), nonce, nothing, key) as Uint8ArrayList)]
    assert.deepEqual(parts.map(Buffer.from), [text])
  })
})
