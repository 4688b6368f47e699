/** Tests whom a public node asks for the blocks of a pin. The other nodes speak only bitswap, and a router counts the lookups. */

import assert from 'node:assert/strict'
import { describe, it, type TestContext } from 'node:test'
import { noise } from '@chainsafe/libp2p-noise'
import { identify } from '@libp2p/identify'
import { tcp } from '@libp2p/tcp'
import { yamux } from '@libp2p/yamux'
import { multiaddr } from '@multiformats/multiaddr'
import { ByteReader, ByteWriter } from '@quorate/base'
import { createLibp2p } from 'libp2p'
import { CID } from 'multiformats/cid'
import { until } from '../../../../base/test/until.ts'
import type { IpfsBlock, IpfsConnector } from '../../../src/connector.ts'
import { BitswapReader } from '../../../src/embedded/exchange/bitswap-reader.ts'
import { BITSWAP_PROTOCOL, decodeBlocks, encodeWants } from '../../../src/embedded/transport/bitswap-frames.ts'
import { randomBlock, randomDag, streamOf } from '../../blocks.ts'
import { publicNode, serve } from './public-fixtures.ts'

const field = (number: number, ...parts: Uint8Array[]): Uint8Array =>
  new ByteWriter()
    .u8((number << 3) | 2)
    .bytes(Buffer.concat(parts))
    .finish()

/** The fields of a Protocol Buffers message. */
function* fields(message: Uint8Array): Generator<[number, Uint8Array]> {
  for (const reader = new ByteReader(message); reader.remaining > 0; ) {
    const tag = reader.varint()
    yield [tag >> 3, tag % 8 === 2 ? reader.bytes() : Uint8Array.of(reader.varint())]
  }
}

interface Behaviour {
  /** The time between two blocks. */
  readonly pauseMs?: number
  /** It says that it has more blocks, but sends only this many. */
  readonly sends?: number
}

async function bitswapNode(t: TestContext, blocks: readonly IpfsBlock[], behaviour: Behaviour = {}) {
  const libp2p = await createLibp2p({
    addresses: { listen: ['/ip4/127.0.0.1/tcp/0'] },
    transports: [tcp()],
    connectionEncrypters: [noise()],
    streamMuxers: [yamux()],
    services: { identify: identify() }
  })
  const byCid = new Map(blocks.map((block) => [block.cid, block]))
  const queue = new Map<string, () => void>()
  const node = {
    id: libp2p.peerId.toString(),
    address: String(libp2p.getMultiaddrs()[0]),
    asked: new Set<string>(),
    got: new Set<string>(),
    sent: 0,
    libp2p
  }
  const sendNext = (): void => {
    for (const [cid, send] of [...queue].slice(0, node.sent < (behaviour.sends ?? Infinity) ? 1 : 0)) {
      queue.delete(cid)
      node.sent++
      send()
    }
  }
  const timer = setInterval(sendNext, behaviour.pauseMs ?? 1)
  t.after(async () => {
    clearInterval(timer)
    await libp2p.stop()
  })
  const reader = new BitswapReader({ interestIn: () => 'needed' })
  await libp2p.handle(BITSWAP_PROTOCOL, (stream, connection) => {
    let answers: ReturnType<typeof connection.newStream> | undefined
    const answer = (message: Uint8Array): void => {
      answers ??= connection.newStream(BITSWAP_PROTOCOL)
      answers.then((out) => out.send(new ByteWriter().bytes(message).finish())).catch(() => undefined)
    }
    const onEntry = (entry: Map<number, Uint8Array>): void => {
      const cid = CID.decode(entry.get(1)!)
      const block = byCid.get(cid.toString())
      if (entry.has(3)) return void queue.delete(cid.toString())
      node.asked.add(cid.toString())
      if (block === undefined || entry.has(4))
        answer(field(4, field(1, cid.bytes), Uint8Array.of(0x10, block === undefined ? 1 : 0)))
      else queue.set(block.cid, () => answer(field(3, field(1, cid.bytes.subarray(0, 4)), field(2, block.bytes))))
    }
    reader.read(stream, '', (message) => {
      for (const { cid } of decodeBlocks(message)) node.got.add(cid.toString())
      for (const [number, list] of fields(message))
        if (number === 1) for (const [, entry] of fields(list)) onEntry(new Map(fields(entry)))
    })
  })
  return node
}

type BitswapNode = Awaited<ReturnType<typeof bitswapNode>>

/** A public node with a router. `lookups` has the CIDs that the router was asked for, without the probe. */
async function nodeWithRouter(t: TestContext, providersOf: (cid: string) => readonly BitswapNode[]) {
  const lookups: string[] = []
  const router = await serve(t, ({ url = '' }, response) => {
    const cid = url.split('/').at(-1)!
    if (!cid.startsWith('bafybeiczss')) lookups.push(cid)
    const records = providersOf(cid).map(({ id, address }) => JSON.stringify({ ID: id, Addrs: [address] }))
    response.end(records.join('\n'))
  })
  return { lookups, node: await publicNode(t, { routers: [router.url], allowedNetworks: ['127.0.0.0/8'] }) }
}

const pin = (node: IpfsConnector, cid: string, origins: readonly BitswapNode[] = []): Promise<unknown> =>
  node.pin(cid, { mode: 'recursive', origins: origins.map(({ address }) => address) })

describe('a fetch of a public node', { timeout: 120_000, concurrency: 3 }, () => {
  it('looks up only the root while a slow provider keeps sending, and asks no bystander for other blocks', async (t) => {
    const { root, blocks } = randomDag(60)
    const [provider, bystander] = await Promise.all([bitswapNode(t, blocks, { pauseMs: 50 }), bitswapNode(t, [])])
    const { node, lookups } = await nodeWithRouter(t, (cid) => (cid === root ? [provider] : []))
    await bystander.libp2p.dial(multiaddr((await node.id()).addresses[0]))
    await pin(node, root)
    assert.deepEqual(new Set(lookups), new Set([root]))
    assert.deepEqual(bystander.asked, new Set([root]))
    assert.equal(provider.sent, blocks.length)
  })

  it('finds the provider of the root when its origin goes away', async (t) => {
    const { root, blocks } = randomDag(60)
    const [first, second] = await Promise.all([bitswapNode(t, blocks, { sends: 10 }), bitswapNode(t, blocks)])
    const { node, lookups } = await nodeWithRouter(t, (cid) => (cid === root && first.sent >= 10 ? [second] : []))
    await Promise.all([pin(node, root, [first]), until(() => first.sent === 10).then(() => first.libp2p.stop())])
    assert.equal(lookups[0], root)
    assert.ok(lookups.length < 8, String(lookups.length))
  })

  it('gets the blocks that a node promises and never sends from another provider', async (t) => {
    const { root, blocks } = randomDag(60)
    const [first, second] = await Promise.all([bitswapNode(t, blocks, { sends: 10 }), bitswapNode(t, blocks)])
    const { node } = await nodeWithRouter(t, (cid) => (cid === root && first.sent >= 10 ? [first, second] : []))
    await pin(node, root, [first])
    assert.equal(second.sent, blocks.length - 10)
  })

  it('looks up one missing block when the provider of the root lacks a part', async (t) => {
    const { root, blocks } = randomDag(60)
    const [first, second] = await Promise.all([bitswapNode(t, blocks.slice(40)), bitswapNode(t, blocks.slice(0, 40))])
    const { node, lookups } = await nodeWithRouter(t, (cid) => (cid === root ? [first] : [second]))
    await pin(node, root)
    assert.ok(lookups.length < 8, String(lookups.length))
  })

  it('moves the blocks of a node that trickles to a faster one', async (t) => {
    const { root, blocks } = randomDag(200)
    const [slow, fast] = await Promise.all([bitswapNode(t, blocks, { pauseMs: 700 }), bitswapNode(t, blocks)])
    const { node } = await nodeWithRouter(t, () => [])
    await pin(node, root, [slow, fast])
    assert.ok(slow.sent < 30, String(slow.sent))
  })

  it('needs no lookup for further pins from the same node', async (t) => {
    const dags = Array.from({ length: 20 }, () => randomDag(5))
    const provider = await bitswapNode(
      t,
      dags.flatMap(({ blocks }) => blocks)
    )
    const { node, lookups } = await nodeWithRouter(t, () => [provider])
    await pin(node, dags[0]!.root)
    await Promise.all(dags.map(({ root }) => pin(node, root)))
    assert.deepEqual(new Set(lookups), new Set([dags[0]!.root]))
  })

  it('pins from another public node, also content that arrives there later', async (t) => {
    const { root, blocks } = randomDag(500)
    const [origin, node] = await Promise.all([publicNode(t), publicNode(t)])
    await origin.putBlocks(streamOf(blocks.slice(100)), { isPublic: true })
    let count = 0
    const pinning = node.pin(root, {
      mode: 'recursive',
      origins: (await origin.id()).addresses,
      onProgress: (progress) => {
        count = progress.blocks
      }
    })
    await until(() => count > 0)
    await origin.putBlocks(streamOf(blocks.slice(0, 100)), { isPublic: true })
    await pinning
  })

  it('answers a request while other nodes fill its memory with incomplete messages, and after a malformed one', async (t) => {
    const block = randomBlock(5000)
    const [node, reader, ...others] = await Promise.all([
      publicNode(t),
      ...Array.from({ length: 4 }, () => bitswapNode(t, []))
    ] as [Promise<IpfsConnector>, Promise<BitswapNode>, ...Promise<BitswapNode>[]])
    await node.putBlocks(streamOf([block]), { isPublic: true })
    const address = multiaddr((await node.id()).addresses[0])
    const send = async ({ libp2p }: BitswapNode, bytes: Uint8Array) =>
      (await libp2p.dialProtocol(address, BITSWAP_PROTOCOL)).send(bytes)
    for (const other of [...others, ...others, ...others]) await send(other, new ByteWriter().varint(2 ** 22).finish())
    await send(reader, Uint8Array.of(4, 0x0a, 2, 0xff, 0xff))
    await send(reader, encodeWants([CID.parse(block.cid)], 'block'))
    await until(() => reader.got.has(block.cid))
  })
})
