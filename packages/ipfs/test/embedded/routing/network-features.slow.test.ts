/** What the embedded node does in its network on request, with nodes, a DHT server and a router on loopback. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { noise } from '@chainsafe/libp2p-noise'
import { identify } from '@libp2p/identify'
import { kadDHT, passthroughMapper } from '@libp2p/kad-dht'
import { ping } from '@libp2p/ping'
import { tcp } from '@libp2p/tcp'
import { yamux } from '@libp2p/yamux'
import { createLibp2p } from 'libp2p'
import type { IpfsConnector } from '../../../src/connector.ts'
import { AMINO_DHT_PROTOCOL } from '../../../src/embedded/transport/public-network.ts'
import { node as dagNode, randomBlock, streamOf } from '../../blocks.ts'
import { publicNode, serve } from './public-fixtures.ts'
import { until } from './simulated-dht.ts'

const self = async (node: IpfsConnector) => node.embedded!.network!.describeNode((await node.id()).id!)

it('connects to an address that it is given, and counts the bytes of both directions', async (t) => {
  const [one, other] = await Promise.all([publicNode(t), publicNode(t)])
  const target = await self(other)
  await assert.rejects(one.embedded!.network!.describeNode(target.id), /does not know/)
  assert.deepEqual(await one.embedded!.network!.traffic(), { receivedBytes: 0, sentBytes: 0 })
  await one.embedded!.network!.connectNode(target)
  const [connection] = await one.embedded!.network!.connections()
  assert.deepEqual(
    [connection?.peer.publicKey, connection?.address, connection?.direction],
    [target.publicKey, target.addresses[0], 'outbound']
  )
  const block = randomBlock(200_000)
  await other.putBlocks(streamOf([block]), { isPublic: true })
  await one.pin(block.cid, { mode: 'direct' })
  assert.equal(await one.embedded!.countBlocks!(), 1)
  const { sentBytes } = await other.embedded!.network!.traffic()
  await other.stop()
  await until('the connection is closed', async () => (await one.swarmPeers()).length === 0)
  const traffic = await one.embedded!.network!.traffic()
  for (const bytes of [sentBytes, traffic.receivedBytes]) assert.ok(bytes > 200_000 && bytes < 250_000, `${bytes}`)
  assert.ok(traffic.sentBytes > 0 && traffic.sentBytes < 50_000)
})

it('finds what another node has provided, and what a router names', async (t) => {
  const dht = kadDHT({ protocol: AMINO_DHT_PROTOCOL, clientMode: false, peerInfoMapper: passthroughMapper })
  const server = await createLibp2p({
    addresses: { listen: ['/ip4/127.0.0.1/tcp/0'] },
    transports: [tcp()],
    connectionEncrypters: [noise()],
    streamMuxers: [yamux()],
    services: { identify: identify(), ping: ping(), dht }
  })
  t.after(() => server.stop())
  const [leaf, elsewhere] = [randomBlock(), randomBlock()]
  const root = dagNode([leaf])
  const named = { Schema: 'peer', ID: server.peerId.toString(), Addrs: ['/ip4/127.0.0.1/tcp/1'] }
  const router = await serve(t, ({ url }, response) => {
    const Providers = url?.includes(elsewhere.cid) ? [named] : []
    response.writeHead(200, { 'content-type': 'application/json' }).end(JSON.stringify({ Providers }))
  })
  const init = { bootstrapMultiaddrs: server.getMultiaddrs().map(String), allowedNetworks: ['127.0.0.0/8'] }
  const [provider, seeker] = await Promise.all([
    publicNode(t, { ...init, announce: 'roots' }),
    publicNode(t, { ...init, routers: [router.url] })
  ])
  for (const node of [provider, seeker])
    await until('it is in the DHT', async () => (await node.embedded!.publicStatus!())?.state !== 'no-dht')
  const found = async (cid: string) => (await seeker.embedded!.network!.findProviders(cid, 20)).map(({ id }) => id)
  const { id } = await provider.id()
  await provider.putBlocks(streamOf([leaf, root]), { isPublic: true })
  await provider.embedded!.network!.provide(root.cid, false)
  assert.deepEqual([await found(root.cid), await found(leaf.cid)], [[id], []])
  await provider.embedded!.network!.provide(root.cid, true)
  assert.deepEqual([await found(leaf.cid), await found(elsewhere.cid)], [[id], [named.ID]])
  await assert.rejects(provider.embedded!.network!.provide(elsewhere.cid, false), /not found locally/)
  await assert.rejects(seeker.embedded!.network!.provide(root.cid, false), /announce is none/)
})

it('dials, asks and announces nothing if it is private', async (t) => {
  const outside = await serve(t, (_request, response) => response.end())
  const node = await publicNode(t, { network: 'private', announce: 'all', routers: [outside.url] })
  const [block, absent] = [randomBlock(), randomBlock()]
  await node.putBlocks(streamOf([block]), { isPublic: true })
  const id = '12D3KooWD3eckifWpRn9wQpMG9R9hX3sD158z7EqHWmweQAJU5SA'
  const stranger = { id, addresses: [`/ip4/127.0.0.1/tcp/${outside.port}`] }
  await assert.rejects(node.embedded!.network!.connectNode(stranger), /the network is private/)
  await assert.rejects(node.embedded!.network!.provide(block.cid, false), /the network is private/)
  assert.deepEqual(await node.embedded!.network!.findProviders(absent.cid, 20), [])
  assert.deepEqual(await node.embedded!.network!.findProviders(block.cid, 20), [await self(node)])
  assert.equal(outside.connections, 0)
})

it('dials a member only at its known addresses if it is private', async (t) => {
  const elsewhere = await serve(t, (_request, response) => response.end())
  const [node, member] = await Promise.all([publicNode(t, { network: 'private' }), publicNode(t)])
  const { id, addresses } = await self(member)
  await node.connectSwarm([`${addresses[0]}/p2p/${id}`])
  const connect = () => node.embedded!.network!.connectNode({ id, addresses: [`/ip4/127.0.0.1/tcp/${elsewhere.port}`] })
  await connect()
  await member.stop()
  await until('the connection is closed', async () => (await node.swarmPeers()).length === 0)
  await assert.rejects(connect(), /the network is private, and that node has not answered/)
  assert.equal(elsewhere.connections, 0)
})
