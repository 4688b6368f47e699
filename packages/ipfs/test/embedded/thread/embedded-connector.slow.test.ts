/** Tests the embedded node: the suite for all connectors, and also durability, restarts, limits and unfinished pins. */

import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { afterEach, describe, it } from 'node:test'
import type { Worker } from 'node:worker_threads'
import { createEmbeddedConnector } from '../../../src/embedded/thread/embedded-connector.ts'
import { block, collect, type Dag, multihashOf, node, randomBlock, randomDag, streamOf } from '../../blocks.ts'
import { ipfsConnectorSuite } from '../../connector-suite.ts'
import { embeddedNode, quiet, type TestNode, temporaryFolder } from '../embedded-node.ts'

ipfsConnectorSuite('embedded node', { create: () => embeddedNode(), createOther: () => embeddedNode() })

const patience = () => AbortSignal.timeout(20_000)

async function connect(a: TestNode, b: TestNode): Promise<void> {
  const [idA, idB] = await Promise.all([a.connector.id(), b.connector.id()])
  await Promise.all([a.connector.connectSwarm(idB.addresses), b.connector.connectSwarm(idA.addresses)])
}

/** Checks that the node has every block of the DAG without fetching any. */
async function assertComplete(connector: TestNode['connector'], dag: Dag): Promise<void> {
  for (const { cid, bytes } of dag.blocks) {
    assert.deepEqual(
      Buffer.from(await connector.getBlock(cid, { signal: AbortSignal.timeout(2000) })),
      Buffer.from(bytes)
    )
  }
}

describe('the embedded node', { timeout: 300_000 }, () => {
  let nodes: TestNode[] = []
  const create = async (init: Parameters<typeof embeddedNode>[0] = {}): Promise<TestNode> => {
    const created = await embeddedNode(init)
    nodes.push(created)
    return created
  }

  afterEach(async () => {
    await Promise.all(nodes.map(({ remove }) => remove()))
    nodes = []
  })

  it('deletes nothing if a long list of missing pins breaks off, and keeps its last pin if it does not', async () => {
    const { connector } = await create()
    const [wanted, garbage] = [randomDag(2), randomDag(2)]
    for (const { blocks } of [wanted, garbage]) (await connector.putBlocks(streamOf(blocks))).release()
    // More than the stream between the threads holds at a time.
    const page = Array.from({ length: 1000 }, () => ({ cid: randomBlock().cid, mode: 'direct' }) as const)
    let fails = true
    connector.embedded!.setEmbedder({
      async *missingPins() {
        for (let count = 0; count < 40; count++) yield page
        if (fails) throw new Error('the pinset was replaced')
        yield [{ cid: wanted.root, mode: 'recursive' }]
      },
      onPinsLost: () => undefined
    })
    await assert.rejects(collect(connector.repoGc()), /before all pins are known: the pinset was replaced/)
    fails = false
    assert.equal((await collect(connector.repoGc())).length, garbage.blocks.length)
    await assertComplete(connector, wanted)
  })

  it('stops asking the embedder when a collection is cancelled, and deletes nothing', async () => {
    const { connector } = await create()
    const dag = randomDag(2)
    ;(await connector.putBlocks(streamOf(dag.blocks))).release()
    const cancelled = new AbortController()
    const ended = Promise.withResolvers<void>()
    connector.embedded!.setEmbedder({
      async *missingPins(_lacking, signal) {
        yield []
        cancelled.abort(new Error('cancelled'))
        await once(signal, 'abort')
        ended.resolve()
      },
      onPinsLost: () => undefined
    })
    await assert.rejects(collect(connector.repoGc({ signal: cancelled.signal })), /cancelled/)
    await ended.promise
    await assertComplete(connector, dag)
  })

  it('gives a waiting read the bytes of an upload that has given them away', async (t) => {
    const { connector } = await create()
    const { cid, bytes } = randomBlock(100_000)
    const reading = connector.getBlock(cid, { signal: t.signal })
    await connector.repoStat()
    const { release } = await connector.putBlocks(
      streamOf([{ cid, bytes: new Uint8Array(bytes), isTransferable: true }])
    )
    assert.ok(Buffer.from(await reading).equals(bytes))
    release()
  })

  it('keeps its identity, pins and size after a restart', async () => {
    const folder = await temporaryFolder()
    const dag = randomDag(5)
    const first = await create({ folder })
    const { release } = await first.connector.putBlocks(streamOf(dag.blocks))
    await first.connector.pin(dag.root, { mode: 'recursive', signal: patience() })
    release()
    const { id } = await first.connector.id()
    const { repoSizeBytes } = await first.connector.repoStat()
    await first.connector.stop()

    const second = await create({ folder })
    assert.equal((await second.connector.id()).id, id)
    assert.equal((await second.connector.repoStat()).repoSizeBytes, repoSizeBytes)
    assert.equal(await second.connector.pinLsCid(dag.root), 'recursive')
    await collect(second.connector.repoGc())
    await assertComplete(second.connector, dag)
  })

  it('gives a block that arrives to all readers who wait for it', async () => {
    const { connector } = await create()
    const block = randomBlock(100_000)
    const reads = Promise.all([1, 2, 3].map(() => connector.getBlock(block.cid, { signal: patience() })))
    await connector.putBlocks(streamOf([block]))
    for (const bytes of await reads) assert.equal(Buffer.compare(bytes, block.bytes), 0)
  })

  it('keeps its content under a new ID if the file with its key is damaged', async () => {
    const folder = await temporaryFolder()
    const dag = randomDag(2)
    const first = await create({ folder })
    const { id } = await first.connector.id()
    const { release } = await first.connector.putBlocks(streamOf(dag.blocks))
    await first.connector.pin(dag.root, { mode: 'recursive', signal: patience() })
    release()
    await first.connector.stop()
    const path = join(folder, 'identity.key')
    const key = await readFile(path)
    key[key.length - 1]! ^= 1
    await writeFile(path, key)

    const second = await create({ folder })
    assert.notEqual((await second.connector.id()).id, id)
    assert.equal(await second.connector.pinLsCid(dag.root), 'recursive')
  })

  it('stops searching for missing content after ipfs_request_timeout, and has no time limit for a slow reader', async () => {
    const { connector } = await create({ limits: { ipfsRequestTimeoutMs: 300 } })
    const absent = randomBlock(10).cid
    await assert.rejects(connector.getBlock(absent), { name: 'IpfsTimeoutError', message: /within 300 ms/ })
    await assert.rejects(collect(connector.cat(absent)), { name: 'IpfsTimeoutError' })
    const dag = randomDag(3)
    await connector.putBlocks(streamOf(dag.blocks))
    for (const { cid } of dag.blocks) await connector.pin(cid, { mode: 'direct', signal: patience() })
    let count = 0
    for await (const _pin of connector.pinLs()) {
      if (count++ === 0) await new Promise((resolve) => setTimeout(resolve, 700))
    }
    assert.equal(count, dag.blocks.length)
  })

  it('refuses to unpin with unpin_disable', async () => {
    const { connector } = await create({ limits: { unpinDisable: true } })
    await assert.rejects(connector.unpin(randomBlock(10).cid), { code: 'bad-request' })
  })

  it('refuses pins and uploads beyond storage_max, and names the limit', async () => {
    const full = await create({ storageMaxBytes: 10_000 })
    const source = await create()
    await connect(full, source)
    await assert.rejects(full.connector.putBlocks(streamOf([randomBlock(20_000)])), {
      code: 'no-space',
      message: /storage_max/
    })
    const dag = randomDag(20, 1000)
    await source.connector.putBlocks(streamOf(dag.blocks))
    await assert.rejects(full.connector.pin(dag.root, { mode: 'recursive', signal: patience() }), { code: 'no-space' })
    assert.equal(await full.connector.pinLsCid(dag.root), undefined)
    assert.ok((await full.connector.repoStat()).repoSizeBytes <= 10_000)
  })

  it('collects garbage automatically when storage_max is near, and keeps pinned blocks', async () => {
    const { connector } = await create({ storageMaxBytes: 1_000_000 })
    const kept = randomDag(10, 10_000)
    const { release } = await connector.putBlocks(streamOf(kept.blocks))
    await connector.pin(kept.root, { mode: 'recursive', signal: patience() })
    release()
    for (let i = 0; i < 30; i++) (await connector.putBlocks(streamOf([randomBlock(100_000)]))).release()
    assert.ok((await connector.repoStat()).repoSizeBytes <= 1_000_000)
    await assertComplete(connector, kept)
  })

  it('continues an interrupted pin', async () => {
    const target = await create()
    const source = await create()
    await connect(target, source)
    const dag = randomDag(3000, 10_000)
    await source.connector.putBlocks(streamOf(dag.blocks))
    const interrupted = new AbortController()
    let fetchedBytes = 0
    const onProgress = ({ blocks, bytes }: { blocks: number; bytes: number }) => {
      fetchedBytes = bytes
      if (blocks >= 50) interrupted.abort()
    }
    await assert.rejects(target.connector.pin(dag.root, { mode: 'recursive', onProgress, signal: interrupted.signal }))
    assert.ok(fetchedBytes >= 490_000)
    assert.equal(await target.connector.pinLsCid(dag.root), undefined)

    let secondBytes = 0
    await target.connector.pin(dag.root, {
      mode: 'recursive',
      signal: patience(),
      onProgress: ({ bytes }) => {
        secondBytes = bytes
      }
    })
    assert.ok(secondBytes <= 30_200_000 - 490_000, `fetched ${secondBytes} bytes again`)
    await source.remove()
    await assertComplete(target.connector, dag)
  })

  it('keeps all blocks of an unfinished pin during garbage collection', async () => {
    const target = await create()
    const source = await create()
    await connect(target, source)
    const dags = [randomDag(150, 5000), randomDag(150, 5000)]
    for (const dag of dags) await source.connector.putBlocks(streamOf(dag.blocks))
    let pinning = true
    const collecting = (async () => {
      let collections = 0
      while (pinning) {
        await collect(target.connector.repoGc())
        collections++
      }
      return collections
    })()
    for (const dag of dags) await target.connector.pin(dag.root, { mode: 'recursive', signal: patience() })
    pinning = false
    assert.ok((await collecting) > 0)
    await source.remove()
    for (const dag of dags) await assertComplete(target.connector, dag)
  })

  it('keeps all blocks of an unreleased upload during garbage collection', async () => {
    const { connector } = await create()
    const dag = randomDag(5)
    const { release } = await connector.putBlocks(streamOf(dag.blocks))
    assert.deepEqual(await collect(connector.repoGc()), [])
    release()
    assert.equal((await collect(connector.repoGc())).length, dag.blocks.length)
  })

  it('fetches each block once, even if several nodes have it', async () => {
    const three = await Promise.all([create(), create(), create()])
    const [target, source1, source2] = three as [TestNode, TestNode, TestNode]
    const addresses = (await Promise.all(three.map(({ connector }) => connector.id()))).flatMap(
      ({ addresses }) => addresses
    )
    await Promise.all(three.map(({ connector }) => connector.connectSwarm(addresses)))
    const dag = randomDag(100, 10_000)
    for (const { connector } of [source1, source2]) await connector.putBlocks(streamOf(dag.blocks))
    let fetchedBytes = 0
    await target.connector.pin(dag.root, {
      mode: 'recursive',
      signal: patience(),
      onProgress: ({ bytes }) => {
        fetchedBytes = bytes
      }
    })
    assert.equal(
      fetchedBytes,
      dag.blocks.reduce((sum, { bytes }) => sum + bytes.length, 0)
    )
  })

  it('pins many small DAGs in one call, and leaves out those that are large or incomplete', async () => {
    const [target, source] = [await create(), await create()]
    await connect(target, source)
    const [single, shared, own, absent] = [randomBlock(), randomBlock(), randomBlock(), randomBlock()]
    const many = Array.from({ length: 40 }, () => randomBlock())
    const [first, second] = [node([shared]), node([shared, own])]
    const [large, incomplete] = [node(many), node([single, absent])]
    await source.connector.putBlocks(streamOf([single, shared, first, second, large, incomplete, ...many]))
    await target.connector.putBlocks(streamOf([own]))
    // The source may need a moment to learn that the target belongs to its cluster.
    await target.connector.getBlock(many[0]!.cid, { signal: patience() })
    const cids = [single, first, second, large, incomplete, absent].map(({ cid }) => cid)
    const outcomes = await target.connector.embedded!.pinSmall!([...cids, 'no CID'])
    assert.deepEqual(outcomes, ['fetched', 'fetched', 'pinned', undefined, undefined, undefined, undefined])
    const pins = await collect(target.connector.pinLs())
    assert.deepEqual(pins.map(({ cid }) => cid).sort(), cids.slice(0, 3).sort())
    for (const pin of pins) assert.equal((await target.connector.verifyPin!(pin)).isWhole, true)
  })

  it('knows which content it or a connected node has', async () => {
    const [near, far] = [await create(), await create()]
    await connect(near, far)
    const [own, other, absent] = [randomBlock(), randomBlock(), randomBlock()]
    await near.connector.putBlocks(streamOf([own]))
    await far.connector.putBlocks(streamOf([other]))
    const cids = [own.cid, absent.cid, other.cid]
    assert.deepEqual(await near.connector.embedded?.findNear(cids), [own.cid, other.cid])
    assert.deepEqual(await near.connector.embedded?.findNear([absent.cid]), [])
  })

  it('keeps the bytes of a block that is read before it is on disk', async () => {
    const { connector } = await create()
    const stored = randomBlock()
    const read = () => connector.getBlock(stored.cid, { signal: patience() })
    const { release } = await connector.putBlocks(
      (async function* () {
        yield stored
        // Nothing has asked for the block to be on disk yet.
        await read()
      })()
    )
    release()
    assert.deepEqual(Buffer.from(await read()), Buffer.from(stored.bytes))
  })

  it('stops waiting for a block when it is stored by other means', async () => {
    const { connector } = await create()
    const wanted = randomBlock()
    const pinning = connector.pin(wanted.cid, { mode: 'recursive', signal: patience() })
    const reading = connector.getBlock(wanted.cid, { signal: patience() })
    const { release } = await connector.putBlocks(streamOf([wanted]))
    await pinning
    assert.deepEqual(Buffer.from(await reading), wanted.bytes)
    release()
  })

  it('refuses to pin content with an unknown hash function or codec', async () => {
    const { connector } = await create()
    const ethereum = block(Uint8Array.of(1), 0x90).cid
    await assert.rejects(connector.pin(ethereum, { mode: 'recursive', signal: patience() }), { code: 'unsupported' })
    await assert.rejects(connector.resolve('/ipns/example.org'), { code: 'unsupported' })
  })

  it('refuses to pin a DAG with a malformed node instead of ignoring its links', async () => {
    const { connector } = await create()
    const malformed = block(Uint8Array.of(0xff, 0xff, 0xff), 0x70)
    const root = node([malformed])
    await connector.putBlocks(streamOf([malformed, root]))
    await assert.rejects(connector.pin(root.cid, { mode: 'recursive', signal: patience() }), { code: 'corrupt' })
  })

  it('is unavailable after its worker has crashed, and starts a new one with the same pins', async () => {
    const workers: Worker[] = []
    const onWorker = (worker: Worker) => workers.push(worker)
    process.on('worker', onWorker)
    const { connector } = await create()
    process.off('worker', onWorker)
    const dag = randomDag(3)
    await connector.putBlocks(streamOf(dag.blocks))
    await connector.pin(dag.root, { mode: 'recursive', signal: patience() })
    const waiting = connector.pin(randomBlock().cid, { mode: 'recursive', signal: patience() })
    waiting.catch(() => undefined)
    await workers[0]?.terminate()
    await assert.rejects(waiting, { name: 'IpfsUnavailableError' })
    const again = patience()
    for (;;) {
      try {
        assert.equal(await connector.pinLsCid(dag.root), 'recursive')
        break
      } catch (error) {
        assert.equal((error as Error).name, 'IpfsUnavailableError')
        again.throwIfAborted()
        await new Promise((resolve) => setImmediate(resolve))
      }
    }
    await connector.stop()
    await assert.rejects(connector.id(), { name: 'IpfsUnavailableError' })
  })

  it('starts on a folder that another node uses as soon as that node has stopped', async () => {
    const { folder, connector: first } = await create()
    const second = createEmbeddedConnector({
      folder,
      network: 'private',
      listenMultiaddrs: [],
      storageMaxBytes: 0,
      logger: quiet
    })
    await assert.rejects(second.start(), { name: 'IpfsUnavailableError' })
    await first.stop()
    const again = patience()
    while (
      await second.id().then(
        () => false,
        () => true
      )
    ) {
      again.throwIfAborted()
      await new Promise((resolve) => setImmediate(resolve))
    }
    await second.stop()
  })

  it('keeps every block of every acknowledged pin after kill -9', async () => {
    const source = await create()
    const folder = await temporaryFolder()
    const dags = Array.from({ length: 30 }, () => randomDag(20, 5000))
    for (const dag of dags) await source.connector.putBlocks(streamOf(dag.blocks))
    // The source serves only the nodes that it knows.
    const pinner = await embeddedNode({ folder })
    await source.connector.connectSwarm([`/p2p/${(await pinner.connector.id()).id}`])
    await pinner.connector.stop()
    const { addresses } = await source.connector.id()
    const script = new URL('../pin-until-killed.ts', import.meta.url).pathname
    const args = [folder, addresses[0] ?? '', ...dags.map(({ root }) => root)]
    const child = spawn(process.execPath, ['--conditions=quorate-source', script, ...args], {
      stdio: ['ignore', 'pipe', 'inherit']
    })
    const acknowledged: string[] = []
    for await (const line of createInterface(child.stdout)) {
      acknowledged.push(line)
      if (acknowledged.length === 10) child.kill('SIGKILL')
    }
    if (child.exitCode === null && child.signalCode === null) await once(child, 'exit')
    assert.equal(child.signalCode, 'SIGKILL')
    assert.ok(acknowledged.length < dags.length)
    await source.remove()

    const reopened = await create({ folder })
    const pinned = new Set((await collect(reopened.connector.pinLs())).map(({ cid }) => cid))
    for (const root of acknowledged) assert.ok(pinned.has(root))
    await collect(reopened.connector.repoGc())
    for (const dag of dags) if (pinned.has(dag.root)) await assertComplete(reopened.connector, dag)
  })

  it('deletes the blocks of unfinished pins after a crash', async () => {
    const { connector } = await create()
    const dag = randomDag(5)
    const missing = randomBlock()
    const root = node([...dag.blocks, missing])
    const { release } = await connector.putBlocks(streamOf([...dag.blocks, root]))
    release()
    const given = new AbortController()
    const pinning = connector.pin(root.cid, {
      mode: 'recursive',
      signal: given.signal,
      onProgress: ({ blocks }) => {
        if (blocks >= 7) given.abort()
      }
    })
    await assert.rejects(pinning)
    const removed = new Set((await collect(connector.repoGc())).map(({ cid }) => multihashOf(cid)))
    assert.equal(removed.size, dag.blocks.length + 1)
  })
})
