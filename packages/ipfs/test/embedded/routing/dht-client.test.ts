/** The DHT client with one server on loopback, which answers as the test tells it. */

import assert from 'node:assert/strict'
import { it, type TestContext } from 'node:test'
import { noise } from '@chainsafe/libp2p-noise'
import type { Libp2p } from '@libp2p/interface'
import { tcp } from '@libp2p/tcp'
import { lpStream } from '@libp2p/utils'
import { yamux } from '@libp2p/yamux'
import { multiaddr } from '@multiformats/multiaddr'
import { bytesField, varintField } from '@quorate/base/protobuf'
import { createLibp2p } from 'libp2p'
import { DhtClient } from '../../../src/embedded/routing/dht-client.ts'
import { encodePeer, isEchoedRecord } from '../../../src/embedded/routing/dht-messages.ts'
import { newMultihash } from './simulated-dht.ts'

const protocol = '/test/kad/1.0.0'
const address = multiaddr('/ip4/192.0.2.1/tcp/4001')
const FIND_NODE = varintField(1, 4)
const CLOSER = 8

async function startHost(t: TestContext, listen: string[] = []): Promise<Libp2p> {
  const parts = { transports: [tcp()], connectionEncrypters: [noise()], streamMuxers: [yamux()] }
  const host = await createLibp2p({ addresses: { listen }, ...parts })
  t.after(() => host.stop())
  return host
}

async function clientOf(t: TestContext, answer: (request: Uint8Array, from: string) => Uint8Array) {
  const [server, libp2p] = [await startHost(t, ['/ip4/127.0.0.1/tcp/0']), await startHost(t)]
  await server.handle(protocol, async (stream, { remotePeer }) => {
    const messages = lpStream(stream)
    for (;;) await messages.write(answer((await messages.read()).subarray(), remotePeer.toString()))
  })
  await libp2p.dial(server.getMultiaddrs())
  const addresses = () => [address.encapsulate(`/p2p/${libp2p.peerId}`)]
  return { client: new DhtClient({ libp2p, protocol, addresses }), id: libp2p.peerId }
}

it('does not take the echo of a provider record for the proof that the server has stored it', async (t) => {
  const { client } = await clientOf(t, (request) => (isEchoedRecord(request) ? request : FIND_NODE))
  const [server] = (await client.closestPeers(newMultihash(), t.signal)).servers
  await assert.rejects(client.addProvider(server!, [newMultihash(), newMultihash()], t.signal), /does not store/)
})

it('asks for its own address under another ID, and counts only a current one', async (t) => {
  let known = multiaddr('/ip4/192.0.2.99/tcp/4001')
  const askers: string[] = []
  const { client, id } = await clientOf(t, (_request, from) => {
    askers.push(from)
    const peer = encodePeer({ id: Buffer.from(id.toMultihash().bytes), addresses: [Buffer.of(0xff), known.bytes] })
    return Buffer.concat([FIND_NODE, bytesField(CLOSER, peer)])
  })
  assert.equal(await client.publishAddresses(t.signal), true)
  const stranger = await startHost(t)
  assert.deepEqual(await client.checkAddresses(stranger, t.signal), { named: 1, answers: 1, copies: 0 })
  known = address
  assert.deepEqual(await client.checkAddresses(stranger, t.signal), { named: 1, answers: 1, copies: 1 })
  assert.deepEqual(askers, [id, stranger.peerId, stranger.peerId].map(String))
})
