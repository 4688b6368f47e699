/** Tests which hosts agree on long records, and that bytes arrive in either case. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { describe, it, type TestContext } from 'node:test'
import { noise } from '@chainsafe/libp2p-noise'
import { tcp } from '@libp2p/tcp'
import { yamux } from '@libp2p/yamux'
import { createLibp2p, type Libp2p } from 'libp2p'
import { bulkNoise } from '../src/bulk-noise.ts'
import { RecordWriter } from '../src/bulk-records.ts'
import { fastNoise } from '../src/library-patches/fast-noise.ts'

const PROTOCOL = '/echo/1'
/** More than the buffers of a socket, so that writes have to wait. */
const BYTES = 16 * 1024 * 1024

async function openHost(context: TestContext, offers: boolean): Promise<Libp2p> {
  const host = await createLibp2p({
    addresses: { listen: ['/ip4/127.0.0.1/tcp/0'] },
    transports: [tcp()],
    connectionEncrypters: [bulkNoise(fastNoise(noise()), offers)],
    streamMuxers: [yamux({ streamOptions: { initialStreamWindowSize: BYTES } })]
  })
  context.after(() => host.stop())
  await host.handle(PROTOCOL, (stream) => stream.addEventListener('message', ({ data }) => stream.send(data)))
  return host
}

describe('bulkNoise', () => {
  const cases = [
    ['uses long records if both hosts offer them', true, true],
    ['dials a host without it', true, false],
    ['accepts a host without it', false, true]
  ] as const
  for (const [fact, dialerOffers, listenerOffers] of cases) {
    it(fact, async (context) => {
      const seal = context.mock.method(RecordWriter.prototype, 'seal')
      const [dialer, listener] = [await openHost(context, dialerOffers), await openHost(context, listenerOffers)]
      const stream = await dialer.dialProtocol(listener.getMultiaddrs(), PROTOCOL)
      const sent = randomBytes(BYTES)
      for (let at = 0; at < BYTES; at += 500_000) stream.send(sent.subarray(at, at + 500_000))
      const received: Uint8Array[] = []
      let missing = BYTES
      for await (const data of stream) {
        received.push(data.subarray())
        missing -= data.byteLength
        if (missing === 0) break
      }
      assert.ok(Buffer.concat(received).equals(sent))
      assert.equal(seal.mock.callCount() > 0, dialerOffers && listenerOffers)
    })
  }
})
