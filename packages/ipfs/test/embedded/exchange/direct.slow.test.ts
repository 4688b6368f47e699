/** The direct connections between known nodes: what they carry, who may open one, and what the other end cannot do with it. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { rm } from 'node:fs/promises'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { it, type TestContext } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { noise } from '@chainsafe/libp2p-noise'
import { generateKeyPair } from '@libp2p/crypto/keys'
import { tcp } from '@libp2p/tcp'
import { yamux } from '@libp2p/yamux'
import { multiaddr } from '@multiformats/multiaddr'
import { createRpc, type RpcEndpoint } from '@quorate/wire'
import { TlsIdentity } from '@quorate/wire/hosts'
import { createLibp2p } from 'libp2p'
import { CID } from 'multiformats/cid'
import { takeBlockBuffer } from '../../../src/dag/block-buffers.ts'
import { parseCid } from '../../../src/dag/cids.ts'
import { decodeGet, encodeRecord } from '../../../src/embedded/exchange/block-frames.ts'
import { BlockRequests } from '../../../src/embedded/exchange/block-requests.ts'
import { type Answer, DirectLink } from '../../../src/embedded/exchange/direct/direct-link.ts'
import { DirectLinks } from '../../../src/embedded/exchange/direct/direct-links.ts'
import { encodeHeader, FRAME, FrameReader } from '../../../src/embedded/exchange/direct/frame-reader.ts'
import { SharedPort } from '../../../src/embedded/exchange/direct/shared-port.ts'
import { Bandwidth } from '../../../src/embedded/pinning/bandwidth.ts'
import { node, randomBlock, streamOf } from '../../blocks.ts'
import { temporaryFolder } from '../embedded-node.ts'
import { startNode } from '../store/churn.ts'

const never = new AbortController().signal
const NOTHING = new Uint8Array(0)
async function* echo(request: Uint8Array) {
  if (request.length > 0) yield [request]
}

async function until<T>(read: () => T): Promise<NonNullable<T>> {
  for (const signal = AbortSignal.timeout(30_000); ; await turn(undefined, { signal })) {
    const value = read()
    if (value) return value
  }
}

/** A host with direct connections. `events` are the messages of its log. */
async function startHost(t: TestContext) {
  const privateKey = await generateKeyPair('Ed25519')
  const port = new SharedPort()
  const libp2p = await createLibp2p({
    privateKey,
    addresses: { listen: ['/ip4/127.0.0.1/tcp/0'] },
    transports: [port.watch(tcp())],
    connectionEncrypters: [noise()],
    streamMuxers: [yamux()]
  })
  const rpc: RpcEndpoint = createRpc({ libp2p, protocol: '/test/1', authorize: () => true })
  const address = String(libp2p.getMultiaddrs()[0])
  const host = {
    libp2p,
    rpc,
    id: String(libp2p.peerId),
    address,
    at: { host: '127.0.0.1', port: Number(address.split('/')[4]) },
    target: { host: '', port: 0 },
    mayRead: true,
    puts: [] as Buffer[],
    events: [] as string[]
  }
  const debug = (facts: { error?: string }, text: string) => host.events.push(`${text}: ${facts.error}`)
  const direct = new DirectLinks({
    rpc,
    port,
    identity: new TlsIdentity(privateKey),
    addressOf: () => host.target,
    mayRead: () => host.mayRead,
    answerGet: () => echo,
    answerPut: () => async (message) => void host.puts.push(Buffer.from(message)),
    logger: { debug } as never
  })
  await rpc.start()
  t.after(async () => {
    direct.stop()
    await rpc.stop()
    await libp2p.stop()
  })
  return Object.assign(host, {
    direct,
    logged: (pattern: RegExp) => until(() => host.events.find((text) => pattern.test(text)))
  })
}

async function startPair(t: TestContext) {
  const [receiver, sender] = [await startHost(t), await startHost(t)]
  await receiver.libp2p.dial(multiaddr(sender.address))
  receiver.target = sender.at
  return { receiver, sender }
}

it('carries answers and uploads at the port of libp2p', async (t) => {
  const { receiver, sender } = await startPair(t)
  assert.equal(receiver.direct.get(sender.id, NOTHING), undefined)
  receiver.direct.prepare(sender.id)
  const [request, upload] = [randomBytes(60_000), randomBytes(2_000_000)]
  assert.deepEqual(await Array.fromAsync(await until(() => receiver.direct.get(sender.id, request))), [request])
  await sender.direct.put(receiver.id, [upload.subarray(0, 9), upload.subarray(9)])
  assert.deepEqual(receiver.puts, [upload])
  sender.direct.stop()
  await until(
    () =>
      receiver.direct
        .get(sender.id, NOTHING)
        ?.[Symbol.asyncIterator]()
        .next()
        .catch(() => {}) === undefined
  )
})

it('refuses a node that may not read, and a listener with another identity', async (t) => {
  const { receiver, sender } = await startPair(t)
  sender.mayRead = false
  receiver.direct.prepare(sender.id)
  await sender.logged(/refused a direct connection: .* is not expected/)
  await receiver.logged(/no direct connection/)
  assert.equal(receiver.direct.get(sender.id, NOTHING), undefined)

  const other = await startHost(t)
  await receiver.rpc.call(other.address, 'direct', NOTHING)
  receiver.target = other.at
  receiver.direct.onDisconnected(sender.id)
  receiver.direct.prepare(sender.id)
  await receiver.logged(/another node listens at its address/)
})

it('refuses a stranger while a member is expected, and leaves other connections to libp2p', async (t) => {
  const { receiver, sender } = await startPair(t)
  await receiver.rpc.call(sender.id, 'direct', NOTHING)
  const stranger = await new TlsIdentity(await generateKeyPair('Ed25519')).dial(sender.at, ['quorate-blocks/1'])
  await sender.logged(/is not expected/)
  if (!stranger.destroyed) await new Promise((resolve) => stranger.resume().once('close', resolve))
  await receiver.rpc.call(sender.id, 'direct', NOTHING)
  const garbage = connect(sender.at).on('error', () => {})
  await new Promise((resolve) => garbage.end(Buffer.alloc(5000, 0x16)).resume().once('close', resolve))
  await (await startHost(t)).libp2p.dial(multiaddr(sender.address))
})

it('copies pins and uploads between two nodes, whose blocks stay whole although their memory is used again', async (t) => {
  const events: unknown[] = []
  const logger = { info() {}, warn() {}, error() {}, debug: (facts: unknown) => events.push(facts) }
  const start = async () => {
    const folder = await temporaryFolder()
    const started = await startNode(folder, 0, {}, {}, logger as never)
    t.after(() => started.stop().then(() => rm(folder, { recursive: true })))
    return started
  }
  const [sender, receiver] = [await start(), await start()]
  await sender.network.connectSwarm(receiver.id().addresses, never)
  await receiver.network.connectSwarm(sender.id().addresses, never)
  // Several of the smaller blocks share a message, and the repeated ones have several callers.
  const dagOf = () => {
    const leaves = Array.from({ length: 120 }, (_, at) => randomBlock([262_144, 50_000, 40_000, 100][at % 4]))
    const root = node([...leaves, ...leaves.slice(0, 8)])
    return { root: root.cid, blocks: [...leaves, root] }
  }
  for (const [id, copies] of [0, 0, 1].entries()) {
    const { root, blocks } = dagOf()
    const copyTo = { nodes: copies === 0 ? [] : [receiver.id().id!], count: copies }
    await sender.uploads.put(streamOf(blocks), id, never, { copyTo })
    const reads = blocks.slice(0, 20).map(({ cid }) => receiver.loader.getBlock(cid, false, never))
    await receiver.pinner.pin(root, { mode: 'recursive' }, never, () => undefined)
    for (const [at, bytes] of (await Promise.all(reads)).entries())
      assert.ok(Buffer.from(bytes).equals(blocks[at]!.bytes))
    assert.deepEqual(await receiver.pinner.verify({ cid: root, mode: 'recursive' }, never), {
      isWhole: true,
      detail: ''
    })
    await until(() => events.find((facts) => (facts as { isReceiver?: boolean }).isReceiver))
  }
  const { receivedBytes, sentBytes } = receiver.network.traffic.read()
  assert.ok(Math.min(receivedBytes, sentBytes) > 3 * 30 * 352_000, `it has counted ${receivedBytes} and ${sentBytes}`)
})

/** A link, and the socket of an end that does what the test wants. */
async function startLink(t: TestContext, answer: Answer = echo) {
  const server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  const other = connect((server.address() as AddressInfo).port, '127.0.0.1').on('error', () => {})
  const [socket] = (await once(server, 'connection')) as [Socket]
  const link = new DirectLink(socket, 100_000, answer)
  socket.on('data', (chunk: Buffer) => link.read(chunk) || socket.pause())
  t.after(() => void [other.destroy(), socket.destroy(), server.close()])
  return { link, socket, other }
}

const frame = (type: number, id: number, length = 0): Buffer =>
  Buffer.concat([encodeHeader(type, id, length), Buffer.alloc(length)])

for (const [what, bytes] of Object.entries({
  'a frame of 4294967295 bytes': encodeHeader(FRAME.item, 1, 2 ** 32 - 1),
  'a frame of no call': frame(FRAME.item, 2),
  'too many calls': Buffer.concat(Array.from({ length: 17 }, (_, id) => frame(FRAME.call, id)))
})) {
  it(`closes a link that sends ${what}`, async (t) => {
    const { link, other } = await startLink(t, () => new Promise(() => {}))
    const answer = Array.fromAsync(link.call([]))
    other.write(bytes)
    await assert.rejects(answer, { message: `a known IPFS node sent ${what}` })
    assert.ok(link.hasFailed)
  })
}

it('stops reading while its caller takes no items', async (t) => {
  const { link, socket, other } = await startLink(t)
  const items = link.call([])
  other.write(Buffer.concat([...Array(400).fill(frame(FRAME.item, 1, 100_000)), frame(FRAME.end, 1)]))
  await until(() => socket.isPaused())
  assert.ok(socket.bytesRead < 5_000_000, `it has read ${socket.bytesRead} bytes`)
  assert.equal((await Array.fromAsync(items)).length, 400)
})

it('keeps reading while the caller of an optional call takes no items, and fails that call', async (t) => {
  const { link, other } = await startLink(t)
  const [slow, next] = [link.call([], never), link.call([])]
  other.write(
    Buffer.concat([...Array(400).fill(frame(FRAME.item, 1, 100_000)), frame(FRAME.end, 1), frame(FRAME.end, 2)])
  )
  await Array.fromAsync(next)
  let count = 0
  await assert.rejects(
    Array.fromAsync(slow, () => count++),
    /taken too slowly/
  )
  assert.ok(count < 130, `it has kept ${count} items`)
})

it('ends an optional call when its signal aborts, and when the link is silent', async (t) => {
  const { link } = await startLink(t)
  const controller = new AbortController()
  const aborted = link.call([], controller.signal).next()
  controller.abort(new Error('it has left'))
  await assert.rejects(aborted, /it has left/)
  await assert.rejects(link.call([], never).next(), /is silent/)
})

const recordOf = (cid: CID) => Buffer.concat(encodeRecord({ cid, bytes: cid.bytes }))
const readAll = (requests: BlockRequests, cids: CID[]) =>
  Array.fromAsync(requests.read('node', cids, never), ({ at, bytes }) => [at, CID.decode(bytes)].join())

it('reads over libp2p what a direct connection has not brought, and asks again after each limit', async () => {
  const cids = Array.from({ length: 300 }, () => parseCid(randomBlock(10).cid))
  const overLibp2p: number[] = []
  async function* stream(_node: string, _method: string, request: Uint8Array) {
    overLibp2p.push(decodeGet(request).cids.length)
    yield* decodeGet(request).cids.slice(0, 200).map(recordOf)
  }
  async function* get(_node: string, request: Uint8Array) {
    yield recordOf(decodeGet(request).cids[0]!)
    throw new Error('it is closed')
  }
  const requests = new BlockRequests({ stream } as never, { get, isOpen: () => true, prepare() {} })
  for (const asked of [cids.slice(0, 1), [cids[0]!, ...cids.slice(0, 3)], cids])
    assert.deepEqual(await readAll(requests, asked), [...asked.entries()].map(String))
  assert.deepEqual(overLibp2p, [2, 255, 99])
})

it('gives up on a node that answers only for other blocks', async () => {
  const [asked, other] = [0, 1].map(() => parseCid(randomBlock(10).cid)) as [CID, CID]
  const stream = () => ReadableStream.from([recordOf(other)])
  const requests = new BlockRequests({ stream } as never, { get: stream, isOpen: () => true, prepare() {} })
  await assert.rejects(readAll(requests, [asked]), /has not answered for 1 blocks/)
})

it('gives each reader a block that stays whole when the memory of its batch is used again', async () => {
  const cids = [0, 1].map(() => parseCid(randomBlock(10).cid))
  async function* get() {
    for (const [at, cid] of cids.entries()) {
      const record = Buffer.concat(encodeRecord({ cid, bytes: Buffer.alloc(50_000, at) }))
      yield takeBlockBuffer(record.length).fill(record)
    }
  }
  const requests = new BlockRequests({} as never, { get, isOpen: () => true, prepare() {} })
  const read = await Array.fromAsync(requests.read('node', [cids[0]!, ...cids], never), ({ bytes }) => bytes)
  assert.deepEqual(
    read,
    [0, 0, 1].map((fill) => Buffer.alloc(50_000, fill))
  )
  assert.equal(new Set(read.map(({ buffer }) => buffer)).size, 3)
})

it('reads the same frames however the bytes are cut', () => {
  let seed = 1
  const below = (limit: number): number => {
    seed = (seed * 48271) % 2147483647
    return seed % limit
  }
  for (let round = 0; round < 200; round++) {
    const sent = Array.from({ length: 1 + below(8) }, () => ({
      type: below(256),
      id: below(2 ** 31),
      bytes: Buffer.alloc([0, below(20), below(70_000)][below(3)]!, below(256))
    }))
    const all = Buffer.concat(sent.flatMap(({ type, id, bytes }) => [encodeHeader(type, id, bytes.length), bytes]))
    const read: unknown[] = []
    const reader = new FrameReader(70_000, (one) => read.push(one))
    for (let at = 0, length = 1; at < all.length; at += length, length = 1 + below([3, 20_000][below(2)]!))
      reader.read(all.subarray(at, at + length))
    assert.deepEqual(read, sent, `round ${round}`)
  }
})

it('lets pins wait for the bytes that they have fetched together', async (t) => {
  t.mock.timers.enable({ apis: ['setTimeout'] })
  t.mock.method(performance, 'now', () => 1000)
  const bandwidth = new Bandwidth(1_000_000)
  let paid = 0
  for (let count = 0; count < 4; count++) void bandwidth.spend(1_000_000, never).then(() => paid++)
  for (const expected of [1, 2, 3, 4]) {
    t.mock.timers.tick(1000)
    await turn()
    assert.equal(paid, expected)
  }
  await new Bandwidth(0).spend(1e15, never)
})
