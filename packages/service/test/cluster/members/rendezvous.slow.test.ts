/** Nodes that know only the secret find each other in a DHT on loopback. */

import assert from 'node:assert/strict'
import { it, type TestContext } from 'node:test'
import { noise } from '@chainsafe/libp2p-noise'
import { generateKeyPair } from '@libp2p/crypto/keys'
import { identify } from '@libp2p/identify'
import { kadDHT, passthroughMapper } from '@libp2p/kad-dht'
import { peerIdFromPrivateKey } from '@libp2p/peer-id'
import { ping } from '@libp2p/ping'
import { tcp } from '@libp2p/tcp'
import { yamux } from '@libp2p/yamux'
import { multiaddr } from '@multiformats/multiaddr'
import { AMINO_DHT_PROTOCOL } from '@quorate/ipfs'
import { createLibp2p } from 'libp2p'
import { rendezvousKey, visitRendezvous } from '../../../src/cluster/members/rendezvous.ts'
import { silent } from '../consensus/fakes.ts'

/** A node of the DHT, as those of the public network. */
async function dhtServer(context: TestContext) {
  const node = await createLibp2p({
    addresses: { listen: ['/ip4/127.0.0.1/tcp/0'] },
    transports: [tcp()],
    connectionEncrypters: [noise()],
    streamMuxers: [yamux()],
    services: {
      identify: identify(),
      ping: ping(),
      dht: kadDHT({
        protocol: AMINO_DHT_PROTOCOL,
        clientMode: false,
        peerInfoMapper: passthroughMapper,
        allowQueryWithZeroPeers: true
      })
    }
  })
  context.after(() => node.stop())
  return node
}

it('finds the nodes with the same secret and name, and no others', async (context) => {
  const first = await dhtServer(context)
  const second = await dhtServer(context)
  await second.dial(first.getMultiaddrs())
  const bootstrap = first.getMultiaddrs().map(String)
  const visit = async (secret: Uint8Array, port: number, name = '') => {
    const privateKey = await generateKeyPair('Ed25519')
    const addresses = [multiaddr(`/ip4/127.0.0.1/tcp/${port}`)]
    const signal = AbortSignal.timeout(240_000)
    const found = await visitRendezvous({ privateKey, secret, name, addresses, bootstrap, logger: silent, signal })
    return { id: peerIdFromPrivateKey(privateKey).toString(), found }
  }
  const secret = new Uint8Array(32).fill(1)
  const one = await visit(secret, 1001)
  assert.deepEqual(one.found, [])
  const two = await visit(secret, 1002)
  assert.deepEqual(two.found, [`/ip4/127.0.0.1/tcp/1001/p2p/${one.id}`])
  assert.deepEqual((await visit(new Uint8Array(32).fill(2), 1003)).found, [])
  const blue = await visit(secret, 1004, 'blue')
  assert.deepEqual(blue.found, [])
  assert.deepEqual((await visit(secret, 1005, 'blue')).found, [`/ip4/127.0.0.1/tcp/1004/p2p/${blue.id}`])
})

it('fails when it reaches no node of the DHT', async () => {
  const privateKey = await generateKeyPair('Ed25519')
  const bootstrap = [`/ip4/127.0.0.1/tcp/1/p2p/${peerIdFromPrivateKey(privateKey)}`]
  const init = { privateKey: await generateKeyPair('Ed25519'), secret: new Uint8Array(32), addresses: [], bootstrap }
  await assert.rejects(
    visitRendezvous({ ...init, logger: silent, signal: AbortSignal.timeout(240_000) }),
    /no node of the DHT can be reached: .*ECONNREFUSED/
  )
})

it('hides the secret in the key', async () => {
  const secret = new Uint8Array(32).fill(1)
  assert.equal((await rendezvousKey(secret)).toString(), (await rendezvousKey(secret)).toString())
  assert.ok(!Buffer.from((await rendezvousKey(secret)).bytes).includes(Buffer.from(secret)))
})

it('has the key of the earlier releases without a name', async () => {
  const key = await rendezvousKey(new Uint8Array(32).fill(1))
  assert.equal(key.toString(), 'bafkreiapwxaecpxclwzv4oava2v5yusztjwgcnemtkf5quheb7vedqnan4')
})
