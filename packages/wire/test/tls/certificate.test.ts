/** Which certificates prove an identity. `tls.test.ts` exchanges them with another implementation. */

import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { describe, it } from 'node:test'
import { generateKeyPair } from '@libp2p/crypto/keys'
import { peerIdFromPrivateKey } from '@libp2p/peer-id'
import * as fc from 'fast-check'
import { WireProtocolError } from '../../src/errors.ts'
import { createCredentials, peerOfCertificate } from '../../src/tls/certificate.ts'
import { decode, encode } from '../../src/tls/der.ts'

const identity = await generateKeyPair('Ed25519')
const certificate = new X509Certificate((await createCredentials(identity)).cert)
const RUNS = { numRuns: 200 }

describe('peerOfCertificate', () => {
  it('finds the identity for each type of key', async () => {
    for (const key of [identity, await generateKeyPair('secp256k1'), await generateKeyPair('RSA', 2048)]) {
      const peer = await peerOfCertificate(new X509Certificate((await createCredentials(key)).cert))
      assert.ok(peer.equals(peerIdFromPrivateKey(key)), key.type)
    }
  })

  it('refuses a certificate after its time', async (context) => {
    context.mock.timers.enable({ apis: ['Date'], now: Date.UTC(5000, 0) })
    await assert.rejects(peerOfCertificate(certificate), /it is valid only from/)
  })

  it('refuses a certificate with a changed byte', async () => {
    const change = fc.tuple(fc.nat(certificate.raw.length - 1), fc.integer({ min: 1, max: 255 }))
    const refuses = fc.property(change, async ([at, bits]) => {
      const bytes = Buffer.from(certificate.raw)
      bytes[at]! ^= bits
      await assert.rejects(async () => peerOfCertificate(new X509Certificate(bytes)))
    })
    await fc.assert(refuses, RUNS)
  })
})

describe('DER', () => {
  it('reads the values that it has written', async () => {
    const size = fc.oneof(fc.nat(300), fc.constantFrom(127, 128, 255, 256, 65_535))
    const values = fc.array(fc.record({ tag: fc.nat(255), content: size.map((bytes) => Buffer.alloc(bytes, bytes)) }))
    const same = fc.property(values, (written) => {
      const read = decode(Buffer.concat(written.map(({ tag, content }) => encode(tag, content))))
      assert.deepEqual(
        read,
        written.map((value) => ({ ...value }))
      )
    })
    await fc.assert(same, RUNS)
  })

  it('reads any bytes, or refuses them with its own error', async () => {
    const byte = fc.oneof(fc.nat(4), fc.integer({ min: 0x7f, max: 0x84 }))
    const survives = fc.property(fc.array(byte), (bytes) => {
      try {
        decode(Buffer.from(bytes))
      } catch (error) {
        assert.ok(error instanceof WireProtocolError)
      }
    })
    await fc.assert(survives, RUNS)
  })
})
