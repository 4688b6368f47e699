/** Tests the block exchange between nodes that trust each other, including attacks by trusted nodes and other peers. */

import assert from 'node:assert/strict'
import { rm } from 'node:fs/promises'
import { afterEach, beforeEach, describe, it } from 'node:test'
import { setTimeout } from 'node:timers/promises'
import { noise } from '@chainsafe/libp2p-noise'
import { identify } from '@libp2p/identify'
import type { Libp2p } from '@libp2p/interface'
import { tcp } from '@libp2p/tcp'
import { yamux } from '@libp2p/yamux'
import { createRpc, type RpcEndpoint, type RpcHandler } from '@quorate/wire'
import { createLibp2p } from 'libp2p'
import { CID } from 'multiformats/cid'
import {
  decodeCids,
  decodeGet,
  decodeRecords,
  encodeCids,
  encodeRecord,
  encodeRelayed,
  encodeUploadId,
  withTerms
} from '../../../src/embedded/exchange/block-frames.ts'
import type { EmbeddedNode } from '../../../src/embedded/node.ts'
import { collect, type Dag, node, randomBlock, randomDag, streamOf } from '../../blocks.ts'
import { temporaryFolder } from '../embedded-node.ts'
import { startNode } from '../store/churn.ts'

const never = new AbortController().signal
const patience = () => AbortSignal.timeout(20_000)

/** A host whose behaviour in the block protocol is defined by the test. */
interface Other {
  readonly libp2p: Libp2p
  readonly rpc: RpcEndpoint
  readonly address: string
}

async function startOther(handlers: Readonly<Record<string, RpcHandler>> = {}): Promise<Other> {
  const libp2p = await createLibp2p({
    addresses: { listen: ['/ip4/127.0.0.1/tcp/0'] },
    transports: [tcp()],
    connectionEncrypters: [noise()],
    streamMuxers: [yamux()],
    services: { identify: identify() }
  })
  const rpc = createRpc({ libp2p, protocol: '/quorate/blocks/1', authorize: () => true })
  for (const [method, handler] of Object.entries(handlers)) rpc.handle(method, handler)
  await rpc.start()
  return { libp2p, rpc, address: String(libp2p.getMultiaddrs()[0]) }
}

const requestFor = (cids: readonly CID[]) => encodeCids(withTerms({ limitBytes: 2 ** 30, withBelow: true }, cids))

describe('block exchange between trusted nodes', { timeout: 120_000 }, () => {
  const folders: string[] = []
  const nodes: EmbeddedNode[] = []
  const others: Other[] = []
  let ipfs: EmbeddedNode

  const start = async (): Promise<EmbeddedNode> => {
    const folder = await temporaryFolder()
    folders.push(folder)
    const started = await startNode(folder)
    nodes.push(started)
    return started
  }
  const other = async (handlers?: Readonly<Record<string, RpcHandler>>): Promise<Other> => {
    const started = await startOther(handlers)
    others.push(started)
    return started
  }
  const pin = (root: string) => ipfs.pinner.pin(root, { mode: 'recursive' }, patience(), () => undefined)
  /** Starts a node that trusts `ipfs` and has this DAG. */
  const sourceOf = async (dag: Dag): Promise<string[]> => {
    const source = await start()
    await source.uploads.put(streamOf(dag.blocks), 1, never)
    await source.network.connectSwarm(ipfs.id().addresses, patience())
    return [...source.id().addresses]
  }

  beforeEach(async () => {
    ipfs = await start()
  })

  afterEach(async () => {
    for (const { rpc, libp2p } of others.splice(0)) {
      await rpc.stop()
      await libp2p.stop()
    }
    for (const started of nodes.splice(0)) await started.stop()
    for (const folder of folders.splice(0)) await rm(folder, { recursive: true, force: true })
  })

  it('requests many blocks in one message, and no block twice', async () => {
    const dag = randomDag(500)
    const blocks = new Map(dag.blocks.map(({ cid, bytes }) => [cid, bytes]))
    const asked: string[] = []
    let requests = 0
    const trusted = await other({
      get: (request) => {
        requests++
        const { cids } = decodeGet(request)
        asked.push(...cids.map(String))
        return Buffer.concat(cids.flatMap((cid) => encodeRecord({ cid, bytes: blocks.get(cid.toString()) })))
      }
    })
    await ipfs.network.connectSwarm([trusted.address], patience())
    await pin(dag.root)
    assert.deepEqual(asked.toSorted(), [...blocks.keys()].toSorted())
    assert.ok(requests < 250, `${requests} requests`)
  })

  it('fetches a small pin after few bytes of a large one, whose blocks are larger than those before', async () => {
    const [tiny, small] = [randomDag(200, 10), randomBlock()]
    const leaves = Array.from({ length: 300 }, () => randomBlock(256 * 1024))
    const root = node(leaves)
    const blocks = new Map([root, small, ...tiny.blocks, ...leaves].map(({ cid, bytes }) => [cid, bytes]))
    const isBusy = Promise.withResolvers<void>()
    let [sentBytes, sentBeforeSmall] = [0, 0]
    let link = Promise.resolve()
    const slow = await other({
      async *get(request) {
        let { cids, limitBytes } = decodeGet(request)
        for (const cid of cids.values().filter(() => limitBytes > 0)) {
          const bytes = blocks.get(String(cid))!
          limitBytes -= bytes.length
          // The requests share one link, which serves them in the order of their arrival.
          if (bytes.length > 100_000) link = link.then(() => setTimeout(5))
          await link
          sentBytes += bytes.length
          if (sentBytes > 1e6) isBusy.resolve()
          if (String(cid) === small.cid) sentBeforeSmall = sentBytes
          yield Buffer.concat(encodeRecord({ cid, bytes }))
        }
      }
    })
    await ipfs.network.connectSwarm([slow.address], patience())
    await pin(tiny.root)
    await Promise.all([pin(root.cid), isBusy.promise.then(() => pin(small.cid))])
    assert.ok(sentBeforeSmall < 25e6, `${sentBeforeSmall} bytes were sent before the small pin`)
  })

  it('answers with one batch up to the limit, and with descendants only on request', async () => {
    const leaves = Array.from({ length: 10 }, () => node([randomBlock(10)]))
    const [root, absent] = [node(leaves), randomBlock()]
    await ipfs.uploads.put(streamOf([...leaves, root]), 1, never)
    const trusted = await other()
    await ipfs.network.connectSwarm([trusted.address], patience())
    const get = async (blocks: readonly { cid: string }[], limitBytes: number, withBelow = false) => {
      const cids = blocks.map(({ cid }) => CID.parse(cid))
      const request = encodeCids(withTerms({ limitBytes, withBelow }, cids))
      const batches = await Array.fromAsync(trusted.rpc.stream(ipfs.id().addresses[0]!, 'get', request))
      return batches.map((batch) => decodeRecords(batch).map(({ cid, bytes }) => bytes && String(cid)))
    }
    const cidsOf = (blocks: readonly { cid: string }[]) => blocks.map(({ cid }) => cid)
    const recordBytes = Buffer.concat(encodeRecord({ ...leaves[0]!, cid: CID.parse(leaves[0]!.cid) })).length
    assert.deepEqual(await get(leaves, 1), [cidsOf(leaves.slice(0, 1))])
    assert.deepEqual(await get(leaves, 3 * recordBytes + 1), [cidsOf(leaves.slice(0, 4))])
    assert.deepEqual(await get(leaves, 0), [])
    assert.deepEqual(await get([absent, root], 1e6), [[undefined, root.cid]])
    assert.deepEqual(await get([root], 1e6, true), [cidsOf([root, ...leaves])])
  })

  /** Each source sends one block in a message, after its pause. @returns how many blocks each has sent when the pin is complete */
  const pinFromSources = async (pausesMs: readonly number[]): Promise<number[]> => {
    const leaves = Array.from({ length: 200 }, () => randomBlock())
    const root = node(leaves)
    const blocks = new Map([root, ...leaves].map(({ cid, bytes }) => [cid, bytes]))
    const counts = pausesMs.map(() => 0)
    const sources = pausesMs.map((pauseMs, at) => {
      let turn = Promise.resolve()
      return other({
        has: (request) => Uint8Array.from(decodeCids(request), () => 1),
        async *get(request, { signal }) {
          for (const cid of decodeGet(request).cids) {
            turn = turn.then(() => setTimeout(pauseMs, undefined, { signal }).catch(() => undefined))
            await turn
            counts[at]!++
            yield Buffer.concat(encodeRecord({ cid, bytes: blocks.get(String(cid)) }))
          }
        }
      })
    })
    const addresses = (await Promise.all(sources)).map(({ address }) => address)
    await ipfs.network.connectSwarm(addresses, patience())
    await pin(root.cid)
    return counts
  }

  it('fetches a DAG from all nodes that have it', async () => {
    const counts = await pinFromSources([1, 1, 1])
    assert.ok(Math.min(...counts) > 10, `${counts}`)
  })

  it('moves the blocks of a slow source to a faster one', async () => {
    // The slow one is never silent for long enough to count as hanging. Its share is at least 16 blocks.
    const [slow] = await pinFromSources([300, 1])
    assert.ok(slow! < 12, `the slow source has sent ${slow} blocks`)
  })

  it('also sends nodes below the requested ones, so that a deep DAG needs few round trips', async () => {
    const chain = [node([])]
    while (chain.length < 300) chain.push(node([chain.at(-1)!]))
    await ipfs.uploads.put(streamOf(chain), 1, never)
    const trusted = await other()
    await ipfs.network.connectSwarm([trusted.address], patience())
    const top = CID.parse(chain.at(-1)!.cid)
    const answer = await trusted.rpc.call(ipfs.id().addresses[0]!, 'get', requestFor([top]))
    assert.equal([...decodeRecords(answer)].length, chain.length)
  })

  it('pins a deep DAG whose nodes arrive before they are requested', async () => {
    const chain = [node([])]
    while (chain.length < 300) chain.push(node([chain.at(-1)!]))
    const root = chain.at(-1)!.cid
    await ipfs.network.connectSwarm(await sourceOf({ root, blocks: chain }), patience())
    await pin(root)
  })

  it('finds a block at a trusted node at once, after many that no trusted node has', async () => {
    const blocks = Array.from({ length: 5 }, () => randomBlock())
    await ipfs.network.connectSwarm(await sourceOf({ root: blocks[0]!.cid, blocks }), patience())
    const fetches = new AbortController()
    const absent = Array.from({ length: 40 }, () =>
      ipfs.pinner.pin(randomBlock().cid, { mode: 'recursive' }, fetches.signal, () => undefined).catch(() => undefined)
    )
    await setTimeout(500)
    for (const { cid } of blocks)
      await ipfs.pinner.pin(cid, { mode: 'recursive' }, AbortSignal.timeout(500), () => undefined)
    fetches.abort()
    await Promise.all(absent)
  })

  it('keeps asking a trusted node after many misses, although another node might answer by bitswap', async () => {
    const blocks = Array.from({ length: 8 }, () => randomBlock())
    const source = await sourceOf({ root: blocks[0]!.cid, blocks })
    await ipfs.network.connectSwarm([...source, (await other()).address], patience())
    for (const { cid } of blocks) {
      for (let misses = 0; misses < 17; misses++)
        await assert.rejects(ipfs.network.exchange.want(CID.parse(randomBlock().cid), never, String, 'nobody'))
      await pin(cid)
    }
  })

  it('asks a trusted node again that did not answer in time', async () => {
    const dag = randomDag(50)
    const blocks = new Map(dag.blocks.map(({ cid, bytes }) => [cid, bytes]))
    let requests = 0
    const trusted = await other({
      get: async (request) => {
        if (++requests <= 2) await setTimeout(1500)
        return Buffer.concat(
          decodeCids(request).flatMap((cid) => encodeRecord({ cid, bytes: blocks.get(String(cid)) }))
        )
      }
    })
    await ipfs.network.connectSwarm([trusted.address], patience())
    await pin(dag.root)
  })

  it('fetches a block elsewhere if a trusted node sends wrong bytes for it', async () => {
    const dag = randomDag(50)
    let lies = 0
    const liar = await other({
      get: (request) => {
        lies++
        return Buffer.concat(decodeCids(request).flatMap((cid) => encodeRecord({ cid, bytes: Buffer.from('lie') })))
      },
      has: (request) => Uint8Array.from(decodeCids(request), () => 1)
    })
    await ipfs.network.connectSwarm([liar.address, ...(await sourceOf(dag))], patience())
    await pin(dag.root)
    assert.ok(lies <= 2, `the liar was asked ${lies} times`)
  })

  it('does not store blocks that it has not requested', async () => {
    const wanted = randomBlock()
    const unwanted = Array.from({ length: 50 }, () => randomBlock(200_000))
    const trusted = await other({
      async *get() {
        for (const { cid, bytes } of [...unwanted, wanted]) {
          yield Buffer.concat(encodeRecord({ cid: CID.parse(cid), bytes }))
        }
      }
    })
    await ipfs.network.connectSwarm([trusted.address], patience())
    await pin(wanted.cid)
    assert.ok(ipfs.writer.repoStat().repoSizeBytes < 1000)
  })

  it('waits at most half a second for a trusted node that hangs, and only once', async () => {
    const dags = [randomDag(20), randomDag(20)]
    const hanging = await other({ get: () => new Promise(() => undefined), has: () => new Promise(() => undefined) })
    const source = await sourceOf({ root: '', blocks: dags.flatMap(({ blocks }) => blocks) })
    await ipfs.network.connectSwarm([hanging.address], patience())
    const first = pin(dags[0]!.root)
    await ipfs.network.connectSwarm([hanging.address, ...source], patience())
    await first
    const startMs = performance.now()
    await pin(dags[1]!.root)
    // If the node waited again for each level of the DAG, this would take a second.
    assert.ok(performance.now() - startMs < 900)
  })

  it('answers only trusted nodes', async () => {
    const block = randomBlock()
    await ipfs.uploads.put(streamOf([block]), 1, never)
    const stranger = await other()
    const address = ipfs.id().addresses[0]!
    for (const method of ['get', 'has']) {
      await assert.rejects(stranger.rpc.call(address, method, encodeCids([CID.parse(block.cid)])), {
        name: 'RpcUnreachableError'
      })
    }
    await ipfs.network.connectSwarm([stranger.address], patience())
    assert.equal((await stranger.rpc.call(address, 'has', encodeCids([CID.parse(block.cid)])))[0], 1)
    await ipfs.network.connectSwarm([], patience())
    await assert.rejects(stranger.rpc.call(address, 'has', encodeCids([CID.parse(block.cid)])), {
      name: 'RpcRefusedError',
      code: 'forbidden'
    })
  })

  it('refuses malformed requests, too many blocks at once and too many requests', async () => {
    const large = Array.from({ length: 20 }, () => randomBlock(1_000_000))
    await ipfs.uploads.put(streamOf(large), 1, never)
    const trusted = await other()
    await ipfs.network.connectSwarm([trusted.address], patience())
    const address = ipfs.id().addresses[0]!
    const cids = large.map(({ cid }) => CID.parse(cid))
    for (const request of [Buffer.alloc(50, 0xff), encodeCids(Array.from({ length: 257 }, () => cids[0]!))]) {
      await assert.rejects(trusted.rpc.call(address, 'get', request), {
        remoteName: 'IpfsRequestError',
        code: 'bad-request'
      })
    }
    // The node buffers one message of each response that is not read.
    const unread = Array.from({ length: 40 }, () => trusted.rpc.stream(address, 'get', requestFor(cids)))
    const outcomes = await Promise.allSettled(unread.map((stream) => stream.next()))
    assert.ok(outcomes.some((outcome) => outcome.status === 'rejected' && outcome.reason.code === 'busy'))
    for (const stream of unread) await stream.return()
    // The node accepts new requests after it has noticed that these streams were closed.
    const ask = (): Promise<Uint8Array> =>
      trusted.rpc.call(address, 'has', encodeCids(cids)).catch((error: { code?: unknown }) => {
        if (error.code === 'busy') return ask()
        throw error
      })
    assert.equal((await ask()).length, 20)
  })

  it('copies an upload to trusted nodes while it arrives, and they keep it until it is released', async () => {
    const trusted = await start()
    const addresses = [ipfs, trusted].flatMap((each) => each.id().addresses)
    await Promise.all([ipfs, trusted].map((each) => each.network.connectSwarm(addresses, patience())))
    const dag = randomDag(100, 20_000)
    await ipfs.uploads.put(streamOf(dag.blocks), 1, never, { copyTo: { nodes: [trusted.id().id!], count: 1 } })
    assert.deepEqual(await collect(trusted.collector.collect(never)), [])
    await ipfs.stop()
    nodes.splice(nodes.indexOf(ipfs), 1)
    // All blocks must be on this node, because the other one is gone.
    await trusted.pinner.pin(dag.root, { mode: 'recursive' }, patience(), () => undefined)
  })

  it('waits at most two seconds for a trusted node that accepts no blocks', async () => {
    const hanging = await other({ put: () => new Promise(() => undefined) })
    await ipfs.network.connectSwarm([hanging.address], patience())
    const startMs = performance.now()
    const copyTo = { nodes: [hanging.libp2p.peerId.toString()], count: 1 }
    await ipfs.uploads.put(streamOf(randomDag(10).blocks), 1, never, { copyTo })
    assert.ok(performance.now() - startMs < 4000)
  })

  it('fetches the blocks of an upload from another node, but only right ones, and only for a trusted node', async () => {
    const [good, bad, absent] = [randomBlock(), randomBlock(), randomBlock()]
    const source = await other({
      async *get(request) {
        for (const cid of decodeGet(request).cids)
          yield Buffer.concat(encodeRecord({ cid, bytes: String(cid) === absent.cid ? undefined : good.bytes }))
      }
    })
    const [sender, reader] = [await other(), await other()]
    const idOf = ({ libp2p }: Other): string => String(libp2p.peerId)
    const roles = { relays: [], remotes: [], readers: [idOf(reader)], isComplete: true }
    await ipfs.network.connectSwarm([source.address, sender.address], patience(), roles)
    const pull = (caller: Other, from: Other, ...blocks: { cid: string }[]) => {
      const list = encodeRelayed(
        [idOf(from)],
        blocks.map(({ cid }) => CID.parse(cid))
      )
      return caller.rpc.call(ipfs.id().addresses[0]!, 'pull', [encodeUploadId(1), list])
    }
    await assert.rejects(pull(reader, source, good), { code: 'forbidden' })
    await assert.rejects(pull(sender, reader, good), /is not connected/)
    await assert.rejects(pull(sender, source, bad), { code: 'corrupt' })
    await assert.rejects(pull(sender, source, absent), { code: 'not-found' })
    await assert.rejects(pull(sender, source, ...Array(257).fill(good)), { code: 'bad-request' })
    await pull(sender, source, good)
    assert.deepEqual(await collect(ipfs.collector.collect(never)), [])
    await sender.rpc.call(ipfs.id().addresses[0]!, 'end', encodeUploadId(1))
    assert.equal((await collect(ipfs.collector.collect(never))).length, 1)
  })

  it('accepts no wrong blocks from a trusted node, and limits its uploads', async () => {
    const trusted = await other()
    await ipfs.network.connectSwarm([trusted.address], patience())
    const address = ipfs.id().addresses[0]!
    const put = (upload: number, cid: string, bytes: Uint8Array) => {
      const record = encodeRecord({ cid: CID.parse(cid), bytes })
      return trusted.rpc.call(address, 'put', Buffer.concat([encodeUploadId(upload), ...record]))
    }
    const { cid, bytes } = randomBlock()
    await assert.rejects(put(1, cid, Buffer.from('wrong')), { code: 'corrupt' })
    for (let upload = 2; upload <= 64; upload++) await put(upload, cid, bytes)
    await assert.rejects(put(65, cid, bytes), { remoteName: 'IpfsRequestError' })
    await trusted.rpc.call(address, 'end', encodeUploadId(2))
    await put(65, cid, bytes)
  })
})
