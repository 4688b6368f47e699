/** Tests what a private node tells the IPFS nodes that it does not know, and what it accepts from them. */

import assert from 'node:assert/strict'
import { rm } from 'node:fs/promises'
import { describe, it, type TestContext } from 'node:test'
import { noise } from '@chainsafe/libp2p-noise'
import { identify } from '@libp2p/identify'
import { tcp } from '@libp2p/tcp'
import { yamux } from '@libp2p/yamux'
import { multiaddr } from '@multiformats/multiaddr'
import { ByteReader } from '@quorate/base'
import * as fc from 'fast-check'
import { createLibp2p } from 'libp2p'
import { varint } from 'multiformats'
import { CID } from 'multiformats/cid'
import { until } from '../../../../base/test/until.ts'
import type { IpfsBlock, SwarmRoles } from '../../../src/connector.ts'
import { DenyList } from '../../../src/deny/deny-list.ts'
import type { EmbeddedNode } from '../../../src/embedded/node.ts'
import {
  BITSWAP_PROTOCOL,
  decodeBlocks,
  decodePresences,
  encodeWants
} from '../../../src/embedded/transport/bitswap-frames.ts'
import { node as dagNode, randomBlock, randomDag, streamOf } from '../../blocks.ts'
import { temporaryFolder } from '../embedded-node.ts'
import { startNode } from '../store/churn.ts'

const never = new AbortController().signal
const complete: SwarmRoles = { relays: [], remotes: [], readers: [], isComplete: true }

const encodeVarint = (value: number): Uint8Array => varint.encodeTo(value, new Uint8Array(varint.encodingLength(value)))
const withLength = (bytes: Uint8Array): Buffer => Buffer.concat([encodeVarint(bytes.length), bytes])
const field = (tag: number, bytes: Uint8Array): Buffer => Buffer.concat([Uint8Array.of(tag), withLength(bytes)])

/** A bitswap message with one block, without its length. */
const messageOf = ({ cid, bytes }: IpfsBlock): Buffer =>
  field(0x1a, Buffer.concat([field(0x0a, CID.parse(cid).bytes.subarray(0, 4)), field(0x12, bytes)]))

async function start(t: TestContext, blocks: readonly IpfsBlock[] = []): Promise<EmbeddedNode> {
  const folder = await temporaryFolder()
  const node = await startNode(folder)
  t.after(async () => {
    await node.stop()
    await rm(folder, { recursive: true, force: true })
  })
  await node.uploads.put(streamOf(blocks), 1, never, { isPublic: true })
  return node
}

/** A node that speaks only bitswap. Like Kubo, it sends its wants on each new connection, and the blocks that it is asked for. */
async function connectOther(t: TestContext, node: EmbeddedNode, { has = [] as readonly IpfsBlock[], wants = '' } = {}) {
  const libp2p = await createLibp2p({
    addresses: { listen: ['/ip4/127.0.0.1/tcp/0'] },
    transports: [tcp()],
    connectionEncrypters: [noise()],
    streamMuxers: [yamux()],
    services: { identify: identify() }
  })
  t.after(() => libp2p.stop())
  const target = multiaddr(node.id().addresses[0])
  const open = () => libp2p.dialProtocol(target, BITSWAP_PROTOCOL)
  const send = async (bytes: Uint8Array): Promise<void> => {
    const stream = await open()
    stream.send(bytes)
    await stream.close()
  }
  let heard = Buffer.alloc(0)
  await libp2p.handle(BITSWAP_PROTOCOL, (stream) => {
    stream.addEventListener('message', ({ data }) => {
      const bytes = Buffer.from(data.subarray())
      heard = Buffer.concat([heard, bytes])
      const asked = has.filter(({ cid }) => bytes.includes(Buffer.from(CID.parse(cid).bytes)))
      if (asked.length > 0) send(withLength(Buffer.concat(asked.map(messageOf)))).catch(() => undefined)
    })
  })
  const want = (cid: string, request?: 'have') => send(encodeWants([CID.parse(cid)], request))
  await libp2p.dial(target)
  if (wants !== '') {
    await want(wants)
    libp2p.addEventListener('peer:connect', () => void want(wants).catch(() => undefined))
  }
  return {
    id: libp2p.peerId.toString(),
    address: String(libp2p.getMultiaddrs()[0]),
    open,
    want,
    heard: () => heard,
    got: ({ bytes }: IpfsBlock) => heard.includes(Buffer.from(bytes)),
    wasAskedFor: (cid: string) => heard.includes(Buffer.from(CID.parse(cid).bytes))
  }
}

const pin = (node: EmbeddedNode, cid: string, origins: readonly string[] = [], signal = AbortSignal.timeout(15_000)) =>
  node.pinner.pin(cid, { mode: 'recursive', origins }, signal, () => undefined)

/** Starts a pin that cannot finish. */
function startPin(t: TestContext, node: EmbeddedNode, cid: string, origins: readonly string[] = []): void {
  pin(node, cid, origins, t.signal).catch(() => undefined)
}

const denying = (...blocks: { readonly cid: string }[]): DenyList =>
  DenyList.of(blocks.map(({ cid }) => ({ cid, erasedIndex: 0 })))

describe('a denied block', { timeout: 60_000 }, () => {
  it('goes by bitswap to trusted nodes and unfiltered readers, but not to another reader, also if it was waiting', async (t) => {
    const [large, late, last] = [randomBlock(5000), randomBlock(), randomBlock()]
    const node = await start(t, [large])
    const others = [await connectOther(t, node), await connectOther(t, node), await connectOther(t, node)] as const
    const [reader, unfiltered, trusted] = others
    await node.network.connectSwarm([trusted.address], never, {
      ...complete,
      readers: [reader.id, unfiltered.id],
      unfilteredReaders: [unfiltered.id]
    })
    // The answer to the second request shows that the first one is waiting.
    for (const other of others) await other.want(late.cid).then(() => other.want(last.cid, 'have'))
    await until(() => others.every((other) => other.wasAskedFor(last.cid)))
    node.setDenyList(denying(large, late))
    for (const other of others) await other.want(large.cid, 'have')
    await node.uploads.put(streamOf([late]), 2, never, { isPublic: true })
    await until(() => others.every((other) => other.wasAskedFor(large.cid)))
    await until(() => unfiltered.got(late) && trusted.got(late) && reader.wasAskedFor(late.cid))
    const isOffered = ({ heard }: typeof reader): boolean => {
      for (const frames = new ByteReader(heard()); frames.remaining > 0; )
        if (decodePresences(frames.bytes()).some(({ has }) => has)) return true
      return false
    }
    assert.deepEqual([reader.got(late), ...others.map(isOffered)], [false, false, true, true])
  })

  it('is missing for a reader of the block protocol, also among the blocks that are sent ahead', async (t) => {
    const inner = dagNode([randomBlock()])
    const root = dagNode([inner])
    const [node, reader, unfiltered] = await Promise.all([start(t, [inner, root]), start(t), start(t)])
    const idOf = (one: EmbeddedNode): string => one.id().id!
    const [id, { addresses }] = [idOf(node), node.id()]
    node.setDenyList(denying(inner))
    await node.network.connectSwarm([], never, {
      ...complete,
      readers: [idOf(reader), idOf(unfiltered)],
      unfilteredReaders: [idOf(unfiltered)]
    })
    for (const other of [reader, unfiltered])
      await other.network.connectSwarm(addresses, never, { ...complete, remotes: [id] })
    for (const other of [reader, unfiltered]) await other.loader.getBlock(root.cid, false, never)
    await assert.rejects(reader.loader.getBlock(inner.cid, false, AbortSignal.timeout(300)), { name: 'TimeoutError' })
    assert.deepEqual(await reader.loader.findNear([inner.cid]), [])
    assert.deepEqual(await Array.fromAsync(reader.network.readFrom(id, [CID.parse(inner.cid)], never)), [])
    await unfiltered.loader.getBlock(inner.cid, false, never)
    node.setDenyList(DenyList.empty)
    await reader.loader.getBlock(inner.cid, false, never)
  })

  it('is not fetched from the origin of a pin', async (t) => {
    const dag = randomDag(3)
    const node = await start(t)
    const origin = await connectOther(t, node, { has: dag.blocks })
    const leaf = dag.blocks.find(({ cid }) => cid !== dag.root)!
    node.setDenyList(denying(leaf))
    const refused = assert.rejects(pin(node, dag.root, [origin.address]), { code: 'denied' })
    // Until it knows all sources, the node cannot tell that none has the block.
    await until(() => origin.wasAskedFor(dag.root))
    await node.network.connectSwarm([], never, complete)
    await refused
    assert.equal(origin.wasAskedFor(leaf.cid), false)
    node.setDenyList(DenyList.empty)
    await pin(node, dag.root, [origin.address])
  })
})

it('a node that does not know its deny list yet waits for a block, and does not call it denied', async (t) => {
  const block = randomBlock()
  const node = await start(t)
  node.setDenyList(DenyList.pending)
  await node.network.connectSwarm([], never, complete)
  const pinned = pin(node, block.cid, [])
  await assert.rejects(node.loader.getBlock(block.cid, false, AbortSignal.timeout(1500)), { name: 'TimeoutError' })
  node.setDenyList(DenyList.empty)
  await node.uploads.put(streamOf([block]), 2, never, { isPublic: true })
  await pinned
})

describe('a private node', { timeout: 60_000 }, () => {
  it('answers trusted nodes and readers, and neither strangers, remote nodes nor formerly trusted nodes', async (t) => {
    const [first, second] = [randomBlock(), randomBlock()]
    const node = await start(t, [first, second])
    const [stranger, remote, reader, trusted] = [
      await connectOther(t, node),
      await connectOther(t, node),
      await connectOther(t, node),
      await connectOther(t, node)
    ]
    const roles = { ...complete, remotes: [remote.id], readers: [reader.id] }
    await node.network.connectSwarm([trusted.address, remote.address], never, roles)
    for (const other of [stranger, remote, reader, trusted]) await other.want(first.cid)
    await until(() => trusted.got(first) && reader.got(first))
    assert.deepEqual([stranger.heard().length, remote.heard().length], [0, 0])

    const later = randomBlock()
    await trusted.want(later.cid)
    await node.network.connectSwarm([], never, roles)
    await trusted.want(second.cid).catch(() => undefined)
    await node.uploads.put(streamOf([later]), 2, never, { isPublic: true })
    await reader.want(later.cid)
    await until(() => reader.got(later))
    assert.deepEqual([trusted.got(second), trusted.got(later)], [false, false])
  })

  it('answers a request that a trusted node has sent before it was known', async (t) => {
    const block = randomBlock()
    const node = await start(t, [block])
    const trusted = await connectOther(t, node, { wants: block.cid })
    await node.network.connectSwarm([trusted.address], never)
    await until(() => trusted.got(block))
  })

  it('requests blocks from a trusted node that has connected before it was known', async (t) => {
    const dag = randomDag(3)
    const node = await start(t)
    const trusted = await connectOther(t, node, { has: dag.blocks })
    const pinned = pin(node, dag.root)
    await node.network.connectSwarm([trusted.address], never)
    await pinned
  })

  it('asks only the origins of a pin, and tells them of no other pin', async (t) => {
    const dag = randomDag(30)
    const node = await start(t)
    await node.network.connectSwarm([], never, complete)
    const [origin, stranger] = [await connectOther(t, node, { has: dag.blocks }), await connectOther(t, node)]
    const unrelated = randomBlock().cid
    startPin(t, node, unrelated, [node.id().addresses[0]!])
    await pin(node, dag.root, [origin.address])
    assert.equal(origin.wasAskedFor(unrelated), false)
    assert.equal(stranger.heard().length, 0)
  })

  it('does not ask the origin of one pin for the blocks of another pin that shares a block with it', async (t) => {
    const [secret, last] = [randomBlock(), randomBlock()]
    const shared = dagNode([secret])
    const node = await start(t)
    const [origin, otherOrigin] = [await connectOther(t, node, { has: [shared, last] }), await connectOther(t, node)]
    startPin(t, node, shared.cid, [otherOrigin.address])
    await until(() => otherOrigin.wasAskedFor(shared.cid))
    await node.pinner.pin(shared.cid, { mode: 'direct', origins: [origin.address] }, t.signal, () => undefined)
    await until(() => otherOrigin.wasAskedFor(secret.cid))
    // This request arrives after all earlier ones.
    await pin(node, last.cid, [origin.address])
    assert.equal(origin.wasAskedFor(secret.cid), false)
  })

  it('asks strangers for a pin without origins only if no trusted node has it, and then only the one that has it', async (t) => {
    const [inside, outside] = [randomDag(3), randomDag(3)]
    const [node, trusted] = [await start(t), await start(t, inside.blocks)]
    const [supplier, stranger] = [await connectOther(t, node, { has: outside.blocks }), await connectOther(t, node)]
    // The trusted node refuses at first, because it does not know this node yet.
    await node.network.connectSwarm(trusted.id().addresses, never, complete)
    const pinned = Promise.all([pin(node, inside.root), pin(node, outside.root)])
    await trusted.network.connectSwarm(node.id().addresses, never, complete)
    await pinned
    for (const { cid } of inside.blocks) assert.ok(!supplier.wasAskedFor(cid) && !stranger.wasAskedFor(cid))
    for (const { cid } of outside.blocks.slice(0, -1)) assert.ok(!stranger.wasAskedFor(cid))
  })

  it('does not ask strangers while a trusted node is down or unknown, nor for a read', async (t) => {
    const node = await start(t)
    const supplied = [randomBlock(), randomBlock(), randomBlock()]
    const stranger = await connectOther(t, node, { has: supplied })
    const down = '/p2p/12D3KooWD3eckifWpRn9wQpMG9R9hX3sD158z7EqHWmweQAJU5SA'
    const secret = randomBlock().cid
    await node.network.connectSwarm([], never, { ...complete, isComplete: false })
    startPin(t, node, secret)
    await pin(node, supplied[0]!.cid, [stranger.address])
    await node.network.connectSwarm([down], never, complete)
    startPin(t, node, secret)
    await pin(node, supplied[1]!.cid, [stranger.address])
    assert.equal(stranger.wasAskedFor(secret), false)

    await node.network.connectSwarm([], never, complete)
    const read = randomBlock().cid
    node.loader.getBlock(read, false, t.signal).catch(() => undefined)
    await pin(node, supplied[2]!.cid)
    assert.equal(stranger.wasAskedFor(read), false)
  })

  it('ends the streams of a stranger whose messages are malformed, too large or too many, and still gets blocks', async (t) => {
    const block = randomBlock()
    const node = await start(t)
    const [hog, origin] = [await connectOther(t, node), await connectOther(t, node, { has: [block] })]
    const wanted = randomBlock().cid
    startPin(t, node, wanted, [hog.address])
    await until(() => hog.wasAskedFor(wanted))
    const sendOpen = async (bytes: Uint8Array) => {
      const stream = await hog.open()
      stream.send(bytes)
      return stream
    }
    const bad = [withLength(Uint8Array.of(0xff, 0xff)), encodeVarint(2 ** 30), Buffer.alloc(20, 0xff)]
    for (const stream of await Promise.all(bad.map(sendOpen))) await until(() => stream.status === 'reset')
    // Each announces a message of 4 MiB.
    const streams = await Promise.all(Array.from({ length: 20 }, () => sendOpen(encodeVarint(4 * 2 ** 20))))
    await until(() => streams.filter(({ status }) => status === 'reset').length >= 16)
    await pin(node, block.cid, [origin.address])
  })
})

describe('the blocks of a bitswap message', () => {
  it('get the CID of their bytes', () => {
    const [block, other] = [randomBlock(), randomBlock()]
    const message = Buffer.concat([messageOf(block), messageOf({ cid: block.cid, bytes: other.bytes })])
    assert.deepEqual(
      [...decodeBlocks(message)].map(({ cid }) => String(cid)),
      [block.cid, other.cid]
    )
  })

  it('are read from a damaged message, or it is refused as malformed', async () => {
    const message = messageOf(randomBlock(20))
    const damage = fc.array(fc.tuple(fc.nat(message.length - 1), fc.nat(255)), { maxLength: 4 })
    const property = fc.property(damage, fc.nat(message.length), (changes, length) => {
      const damaged = Uint8Array.from(message)
      for (const [at, byte] of changes) damaged[at] = byte
      for (const bytes of [damaged, damaged.subarray(0, length)]) {
        try {
          assert.ok([...decodeBlocks(bytes)].length <= 1)
        } catch (error) {
          assert.ok(error instanceof Error && error.name === 'MalformedError', String(error))
        }
      }
    })
    await fc.assert(property, { numRuns: 500 })
  })
})
