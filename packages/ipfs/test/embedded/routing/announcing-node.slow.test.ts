/** An embedded node announces to a DHT of one real server on loopback. */

import assert from 'node:assert/strict'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { it } from 'node:test'
import { noise } from '@chainsafe/libp2p-noise'
import { identify } from '@libp2p/identify'
import { kadDHT, passthroughMapper } from '@libp2p/kad-dht'
import { ping } from '@libp2p/ping'
import { tcp } from '@libp2p/tcp'
import { yamux } from '@libp2p/yamux'
import { LevelDatastore } from 'datastore-level'
import { UnixFS } from 'ipfs-unixfs'
import { createLibp2p } from 'libp2p'
import { CID } from 'multiformats/cid'
import type { IpfsConnector } from '../../../src/connector.ts'
import { DenyList } from '../../../src/deny/deny-list.ts'
import type { AnnounceStrategy } from '../../../src/embedded/init.ts'
import { dhtService } from '../../../src/embedded/routing/dht-service.ts'
import { createEmbeddedConnector } from '../../../src/embedded/thread/embedded-connector.ts'
import { AddressGuard } from '../../../src/embedded/transport/address-guard.ts'
import { DialGuard } from '../../../src/embedded/transport/dial-guard.ts'
import { AMINO_DHT_PROTOCOL } from '../../../src/embedded/transport/public-network.ts'
import { type Dag, node as dagNode, randomBlock, streamOf } from '../../blocks.ts'
import { quiet, temporaryFolder } from '../embedded-node.ts'
import { until } from './simulated-dht.ts'

const asServer = kadDHT({ protocol: AMINO_DHT_PROTOCOL, clientMode: false, peerInfoMapper: passthroughMapper })

const startHost = (dht: typeof asServer) =>
  createLibp2p({
    addresses: { listen: ['/ip4/127.0.0.1/tcp/0'] },
    transports: [tcp()],
    connectionEncrypters: [noise()],
    streamMuxers: [yamux()],
    services: { identify: identify(), ping: ping(), dht }
  })

function randomFolder(): Dag {
  const files = [randomBlock(), randomBlock()]
  const root = dagNode(files, new UnixFS({ type: 'directory' }).marshal())
  return { root: root.cid, blocks: [...files, root] }
}

it('does not mark the closest servers as peers that libp2p must dial again', async (t) => {
  const server = await startHost(asServer)
  const client = await startHost(await dhtService(new DialGuard(new AddressGuard(['127.0.0.0/8']))))
  t.after(() => Promise.all([server.stop(), client.stop()]))
  await client.dial(server.getMultiaddrs())
  await until('the server is close, but not kept alive', async () => {
    const tags = [...(await client.peerStore.get(server.peerId)).tags.keys()]
    return tags.includes('kad-close') && !tags.some((tag) => tag.startsWith('keep-alive'))
  })
})

it('announces the content of old and new pins, although an earlier release has called its sweep complete', async (t) => {
  const folder = await temporaryFolder()
  const server = await startHost(asServer)
  let node: IpfsConnector | undefined
  t.after(async () => {
    await Promise.all([node?.stop(), server.stop()])
    await rm(folder, { recursive: true, force: true })
  })
  const start = async (announce: AnnounceStrategy): Promise<void> => {
    node = createEmbeddedConnector({
      folder,
      network: 'public',
      announce,
      bootstrapMultiaddrs: server.getMultiaddrs().map(String),
      routers: [],
      allowedNetworks: ['127.0.0.0/8'],
      listenMultiaddrs: ['/ip4/127.0.0.1/tcp/0'],
      storageMaxBytes: 0,
      logger: quiet
    })
    await node.start()
  }
  const pin = async ({ root, blocks }: Dag): Promise<void> => {
    await node!.putBlocks(streamOf(blocks))
    await node!.pin(root, { mode: 'recursive' })
  }
  const isStored = async (cid: string): Promise<boolean> => {
    try {
      // The server names the providers that it stores before it asks others.
      for await (const _ of server.contentRouting.findProviders(CID.parse(cid), { signal: AbortSignal.timeout(200) }))
        return true
    } catch (error) {
      assert.match((error as Error).name, /Abort|Timeout/)
    }
    return false
  }
  const announced = async ({ blocks }: Dag): Promise<void> => {
    for (const { cid } of blocks) await until(`${cid} is announced`, () => isStored(cid))
  }

  const [old, recent] = [randomFolder(), randomFolder()]
  await start('none')
  await pin(old)
  await node!.stop()
  const index = new LevelDatastore(join(folder, 'index'))
  await index.open()
  const startedAt = Buffer.alloc(8)
  startedAt.writeDoubleBE(Date.now())
  await index.db.put('/announced', startedAt)
  await index.close()

  await start('entities')
  await announced(old)
  await pin(recent)
  await announced(recent)
  const state = async () => (await node!.embedded!.publicStatus!())?.announcing?.state
  await until('the node has found its records', async () => (await state()) === 'confirmed')

  const partly = randomFolder()
  const { cid } = partly.blocks[0]!
  node!.embedded!.setDenyList!(DenyList.of([{ cid, erasedIndex: 0 }]))
  await pin(partly)
  await announced({ ...partly, blocks: partly.blocks.slice(1) })
  await assert.rejects(node!.embedded!.network!.provide(cid, false), { code: 'denied' })
  assert.equal(await isStored(cid), false)
})
