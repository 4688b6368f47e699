/**
 * Tests that every `IpfsConnector` must pass. They run on the embedded node (`embedded-connector.slow.test.ts`) and on a Kubo daemon
 * (`kubo-connector.test.ts`). The content is random, so that a daemon can be used several times.
 */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { after, before, describe, it } from 'node:test'
import type { IpfsConnector } from '../src/connector.ts'
import { block, collect, multihashOf, node, randomBlock, randomDag, streamOf } from './blocks.ts'

export interface SuiteNode {
  readonly connector: IpfsConnector
  /** Releases all resources of the node. */
  readonly remove: () => Promise<void>
}

export interface SuiteInit {
  /** A started node. */
  readonly create: () => Promise<SuiteNode>
  /** Starts another node that can be connected to the first. */
  readonly createOther: () => Promise<SuiteNode>
  /** Others may have pinned the same content in the node, so a direct pin leaves a recursive one as it is. */
  readonly keepsRecursivePins?: boolean
  /** Why the suite cannot run; undefined if it can. */
  readonly skip?: string | undefined
}

/** Limits the wait if the connector has a bug. */
const patience = () => AbortSignal.timeout(20_000)

export function ipfsConnectorSuite(name: string, init: SuiteInit): void {
  describe(`IpfsConnector: ${name}`, { skip: init.skip ?? false, timeout: 120_000 }, () => {
    let node1: SuiteNode
    let node2: SuiteNode
    let connector: IpfsConnector
    let other: IpfsConnector

    before(async () => {
      node1 = await init.create()
      node2 = await init.createOther()
      connector = node1.connector
      other = node2.connector
      const [id1, id2] = await Promise.all([connector.id(), other.id()])
      await Promise.all([other.connectSwarm(id1.addresses), connector.connectSwarm(id2.addresses)])
    })

    after(async () => {
      await node1?.remove()
      await node2?.remove()
    })

    const put = async (dag: { blocks: Parameters<typeof streamOf>[0] }, at = connector) => {
      const { release } = await at.putBlocks(streamOf(dag.blocks as Iterable<ReturnType<typeof randomBlock>>), {
        isPublic: true,
        signal: patience()
      })
      return release
    }
    const gc = async () =>
      new Set((await collect(connector.repoGc({ signal: patience() }))).map(({ cid }) => multihashOf(cid)))

    it('returns its ID and addresses', async () => {
      const { id, addresses, error } = await connector.id()
      assert.equal(error, '')
      assert.ok(addresses.length > 0)
      for (const address of addresses) assert.ok(address.endsWith(`/p2p/${id}`), address)
    })

    it('lists the connected node', async () => {
      assert.ok((await connector.swarmPeers()).includes((await other.id()).id ?? ''))
    })

    it('returns the stored blocks', async () => {
      const blocks = [randomBlock(0), randomBlock(1), randomBlock(262_144), randomBlock(1_048_576)]
      const release = await put({ blocks })
      for (const { cid, bytes } of blocks) {
        assert.deepEqual(Buffer.from(await connector.getBlock(cid, { signal: patience() })), Buffer.from(bytes))
      }
      release()
    })

    it('says that it lacks a block, if it may not fetch it', async () => {
      const absent = { name: 'IpfsRequestError', code: 'not-found' }
      await assert.rejects(connector.getBlock(randomBlock().cid, { isLocal: true }), absent)
    })

    it('refuses a block whose bytes do not hash to its CID', async () => {
      const wrong = { cid: randomBlock().cid, bytes: randomBytes(10) }
      await assert.rejects(connector.putBlocks(streamOf([wrong])), { name: 'IpfsRequestError', code: 'corrupt' })
    })

    it('passes on an error of a stream of blocks', async () => {
      async function* failing() {
        yield randomBlock()
        throw new RangeError('the upload broke off')
      }
      await assert.rejects(connector.putBlocks(failing()), { name: 'RangeError', message: 'the upload broke off' })
    })

    it('pins local content and lists the pin', async () => {
      const dag = randomDag(5)
      const release = await put(dag)
      await connector.pin(dag.root, { mode: 'recursive', signal: patience() })
      release()
      assert.equal(await connector.pinLsCid(dag.root), 'recursive')
      assert.ok((await collect(connector.pinLs())).some(({ cid, mode }) => cid === dag.root && mode === 'recursive'))
      await connector.pin(dag.root, { mode: 'recursive', signal: patience() })
      await connector.unpin(dag.root)
      assert.equal(await connector.pinLsCid(dag.root), undefined)
      assert.ok(!(await collect(connector.pinLs())).some(({ cid }) => cid === dag.root))
    })

    it('verifies a copy by the mode of its pin, and fetches nothing for that', async () => {
      const dag = randomDag(3)
      const verify = (mode: 'direct' | 'recursive') =>
        connector.verifyPin!({ cid: dag.root, mode }, { signal: patience() })
      const releases = [await put(dag, other), await put({ blocks: dag.blocks.filter(({ cid }) => cid === dag.root) })]
      assert.deepEqual(await verify('direct'), { isWhole: false, detail: 'the IPFS node has no direct pin of it' })
      await connector.pin(dag.root, { mode: 'direct', signal: patience() })
      assert.match((await verify('recursive')).detail, /^block \w+ is missing or damaged$/)
      assert.deepEqual(await verify('direct'), { isWhole: true, detail: '' })
      await connector.pin(dag.root, { mode: 'recursive', signal: patience() })
      assert.deepEqual(await verify('recursive'), { isWhole: true, detail: '' })
      await assert.rejects(connector.verifyPin!({ cid: dag.root, mode: 'recursive' }, { signal: AbortSignal.abort() }))
      await connector.unpin(dag.root)
      for (const release of releases) release()
    })

    it('reports that a block below a pin has no pin of its own', async () => {
      const dag = randomDag(2)
      const release = await put(dag)
      await connector.pin(dag.root, { mode: 'recursive', signal: patience() })
      release()
      assert.equal(await connector.pinLsCid(dag.blocks[0]?.cid ?? ''), undefined)
    })

    it('pins a single block in direct mode, and changes between modes', async () => {
      const leaf = randomBlock()
      const root = node([leaf])
      const release = await put({ blocks: [leaf, root] })
      const modes = ['direct', 'recursive', ...(init.keepsRecursivePins === true ? [] : ['direct' as const])] as const
      for (const mode of modes) {
        await connector.pin(root.cid, { mode, signal: patience() })
        assert.equal(await connector.pinLsCid(root.cid), mode)
        const many = await connector.embedded?.pinLsMany([randomBlock().cid, root.cid])
        if (many !== undefined) assert.deepEqual(many, [undefined, mode])
      }
      if (init.keepsRecursivePins === true) {
        await connector.pin(root.cid, { mode: 'direct', signal: patience() })
        assert.equal(await connector.pinLsCid(root.cid), 'recursive')
        await connector.unpin(root.cid)
        await connector.pin(root.cid, { mode: 'direct', signal: patience() })
      }
      assert.deepEqual((await connector.embedded?.pinLsMany([])) ?? [], [])
      release()
      const removed = await gc()
      assert.ok(removed.has(multihashOf(leaf.cid)))
      assert.ok(!removed.has(multihashOf(root.cid)))
    })

    it('tells concurrent callers how each of their CIDs is pinned', async () => {
      const blocks = [randomBlock(), randomBlock(), randomBlock()]
      const release = await put({ blocks })
      const pins = blocks.map(({ cid }, at) => ({ cid, mode: at === 2 ? 'direct' : 'recursive' }) as const)
      for (const { cid, mode } of pins) await connector.pin(cid, { mode, signal: patience() })
      release()
      const more = [...pins, { cid: randomBlock().cid, mode: 'recursive' } as const]
      const modesOf = (some: typeof pins) => Promise.all(some.map(({ cid }) => connector.pinLsCid(cid)))
      assert.deepEqual(await modesOf(pins.slice(0, 2)), ['recursive', 'recursive'])
      assert.deepEqual(await modesOf(more), ['recursive', 'recursive', 'direct', undefined])
      if (connector.kubo === undefined) return
      assert.equal(await connector.kubo.hasAllPins(pins), true)
      assert.equal(await connector.kubo.hasAllPins(more), false)
    })

    it('keeps the blocks of an upload when a concurrent one is released', async () => {
      const [first, second] = [randomBlock(), randomBlock()]
      const releases = await Promise.all([put({ blocks: [first] }), put({ blocks: [second] })])
      releases[0]()
      releases[0]()
      assert.ok(!(await gc()).has(multihashOf(second.cid)))
      releases[1]()
      assert.ok((await gc()).has(multihashOf(second.cid)))
    })

    it('ignores an unpin of content that is not pinned', async () => {
      await connector.unpin(randomBlock().cid)
    })

    it('pins content again while an interrupted unpin is still running', async () => {
      const dag = randomDag(2)
      const release = await put(dag)
      await connector.pin(dag.root, { mode: 'recursive', signal: patience() })
      const interruption = new AbortController()
      const unpinning = connector.unpin(dag.root, { signal: interruption.signal })
      interruption.abort()
      await assert.rejects(unpinning)
      await connector.pin(dag.root, { mode: 'recursive', signal: patience() })
      release()
      // Everything that was begun before has ended after this.
      await connector.unpin(randomBlock().cid)
      assert.equal(await connector.pinLsCid(dag.root), 'recursive')
    })

    it('deletes the blocks of a pin only after it is unpinned', async () => {
      const dag = randomDag(3)
      const release = await put(dag)
      await connector.pin(dag.root, { mode: 'recursive', signal: patience() })
      release()
      const removedBefore = await gc()
      for (const { cid } of dag.blocks) assert.ok(!removedBefore.has(multihashOf(cid)))
      await connector.unpin(dag.root)
      const removedAfter = await gc()
      for (const { cid } of dag.blocks) assert.ok(removedAfter.has(multihashOf(cid)))
    })

    it('keeps the blocks of an upload until it is released', async () => {
      const uploaded = randomBlock()
      const release = await put({ blocks: [uploaded] })
      assert.ok(!(await gc()).has(multihashOf(uploaded.cid)))
      release()
      assert.ok((await gc()).has(multihashOf(uploaded.cid)))
    })

    // In another implementation, which counts the pins that need a block, this order of events deletes a pinned block.
    it('keeps a block that two pins share: pin A, pin B, unpin A, pin A, unpin B, collect', async () => {
      const shared = randomBlock()
      const a = node([shared, randomBlock()].slice(0, 1))
      const b = node([shared])
      const release = await put({ blocks: [shared, a, b] })
      const pin = (cid: string) => connector.pin(cid, { mode: 'recursive', signal: patience() })
      await pin(a.cid)
      await pin(b.cid)
      await connector.unpin(a.cid)
      await pin(a.cid)
      await connector.unpin(b.cid)
      release()
      const removed = await gc()
      assert.ok(removed.has(multihashOf(b.cid)))
      assert.ok(!removed.has(multihashOf(shared.cid)))
      assert.deepEqual(
        Buffer.from(await connector.getBlock(shared.cid, { signal: patience() })),
        Buffer.from(shared.bytes)
      )
    })

    it('keeps the blocks below a node even if its block is also pinned as raw bytes', async () => {
      const leaf = randomBlock()
      const root = node([leaf])
      const asRaw = block(root.bytes)
      const release = await put({ blocks: [leaf, root] })
      for (const cid of [asRaw.cid, root.cid]) {
        assert.equal(await connector.pinLsCid(cid), undefined)
        await connector.pin(cid, { mode: 'recursive', signal: patience() })
      }
      release()
      assert.ok(!(await gc()).has(multihashOf(leaf.cid)))
      await connector.unpin(root.cid)
      assert.equal(await connector.pinLsCid(asRaw.cid), 'recursive')
      const removed = await gc()
      assert.ok(removed.has(multihashOf(leaf.cid)))
      assert.ok(!removed.has(multihashOf(root.cid)))
    })

    it('fetches pinned content from another node, and reports progress', async () => {
      const dag = randomDag(40, 20_000)
      const release = await put(dag, other)
      let blocks = 0
      const onProgress = (progress: { blocks: number }) => {
        assert.ok(progress.blocks >= blocks)
        blocks = progress.blocks
      }
      await connector.pin(dag.root, { mode: 'recursive', onProgress, signal: patience() })
      release()
      await collect(other.repoGc())
      for (const { cid, bytes } of dag.blocks) {
        assert.deepEqual(Buffer.from(await connector.getBlock(cid, { signal: patience() })), Buffer.from(bytes))
      }
    })

    it('provides a directory with an empty file to another node', async () => {
      const empty = block(new Uint8Array(0))
      const root = node([empty])
      const release = await put({ blocks: [empty, root] })
      await other.pin(root.cid, { mode: 'recursive', signal: patience() })
      release()
    })

    it('fetches a directory with an empty file from another node', async () => {
      const empty = block(new Uint8Array(0))
      const root = node([empty])
      const release = await put({ blocks: [empty, root] }, other)
      await connector.pin(root.cid, { mode: 'recursive', signal: patience() })
      release()
      assert.equal((await connector.getBlock(empty.cid, { signal: patience() })).length, 0)
    })

    it('provides its content to another node', async () => {
      const dag = randomDag(40, 20_000)
      const release = await put(dag)
      await other.pin(dag.root, { mode: 'recursive', signal: patience() })
      release()
      assert.equal(await other.pinLsCid(dag.root), 'recursive')
    })

    it('waits for missing content until the signal aborts, and pins other content in the meantime', async () => {
      const missing = new AbortController()
      let settled = false
      const pinning = connector.pin(randomBlock().cid, { mode: 'recursive', signal: missing.signal }).finally(() => {
        settled = true
      })
      pinning.catch(() => undefined)
      const dag = randomDag(3)
      const release = await put(dag, other)
      await connector.pin(dag.root, { mode: 'recursive', signal: patience() })
      release()
      assert.equal(settled, false)
      missing.abort(new Error('given up'))
      await assert.rejects(pinning)
    })

    it('pins content that another node receives only after the request', async () => {
      const leaf = randomBlock()
      const root = node([leaf])
      const pinning = connector.pin(root.cid, { mode: 'recursive', signal: patience() })
      await connector.repoStat()
      const release = await put({ blocks: [leaf, root] }, other)
      await pinning
      release()
    })

    it('reads a file of several blocks', async () => {
      const file = await importFile(randomBytes(700_000))
      const release = await put(file)
      const read = Buffer.concat(await collect(connector.cat(file.root, { signal: patience() })))
      assert.deepEqual(read, file.content)
      release()
    })

    it('resolves a path through directories', async () => {
      const { root, leaf, blocks } = await importTree()
      const release = await put({ blocks })
      assert.equal(await connector.resolve(`/ipfs/${root}`, { signal: patience() }), root)
      assert.equal(await connector.resolve(`/ipfs/${root}/a/b.txt`, { signal: patience() }), leaf)
      await assert.rejects(connector.resolve(`/ipfs/${root}/a/nothing`, { signal: patience() }), {
        name: 'IpfsRequestError'
      })
      release()
    })

    it('refuses an invalid CID', async () => {
      await assert.rejects(connector.pin('nonsense', { mode: 'recursive' }), {
        name: 'IpfsRequestError',
        code: 'bad-request'
      })
      await assert.rejects(connector.getBlock('nonsense'), { name: 'IpfsRequestError', code: 'bad-request' })
    })

    it('reports the size of its blocks', async () => {
      const before = await connector.repoStat()
      const release = await put({ blocks: [randomBlock(500_000)] })
      const after = await connector.repoStat()
      assert.ok(after.repoSizeBytes >= before.repoSizeBytes + 500_000 || after.repoSizeBytes > before.repoSizeBytes)
      release()
    })
  })
}

async function importFile(content: Buffer) {
  const { importFiles } = await import('../src/import/import-files.ts')
  const entry = { path: 'file', type: 'file' as const, content: streamOf([content]) }
  return { content, ...(await drainImport(importFiles(streamOf([entry]), importOptions))) }
}

async function importTree() {
  const { importFiles } = await import('../src/import/import-files.ts')
  const leaf = block(randomBytes(30))
  const entry = { path: 'dir/a/b.txt', type: 'file' as const, content: streamOf([leaf.bytes]) }
  return {
    leaf: leaf.cid,
    ...(await drainImport(importFiles(streamOf([entry]), { ...importOptions, rawLeaves: true })))
  }
}

const importOptions = {
  layout: 'balanced',
  chunker: 'size-262144',
  hash: 'sha2-256',
  format: 'unixfs',
  wrapWithDirectory: false,
  progress: false,
  cidVersion: 1,
  rawLeaves: false
} as const

async function drainImport(importing: ReturnType<typeof import('../src/import/import-files.ts').importFiles>) {
  const blocks: ReturnType<typeof block>[] = []
  let root = ''
  for await (const event of importing) {
    if ('block' in event) blocks.push(event.block)
    else root = event.output.cid!
  }
  return { root, blocks }
}
