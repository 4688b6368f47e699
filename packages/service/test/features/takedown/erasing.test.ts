import assert from 'node:assert/strict'
import { describe, it, type TestContext } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { encode } from '@ipld/dag-cbor'
import { ApiError, type PinClaim, type TreeEntry } from '@quorate/client/api'
import { type EmbeddedFeatures, IpfsRequestError } from '@quorate/ipfs'
import type { DeniedBlock } from '@quorate/ports'
import { CID } from 'multiformats/cid'
import { sha256 } from 'multiformats/hashes/sha2'
import { Erasing, type ErasingComponents } from '../../../src/features/takedown/erase/erasing.ts'
import { until } from '../../cluster/consensus/fakes.ts'
import { temporaryFolder, testCid, testPin } from '../../state/fixtures.ts'

const blockOf = async (value: unknown) => {
  const bytes = encode(value)
  return { cid: CID.createV1(0x71, await sha256.digest(bytes)), bytes }
}
const leaf = await blockOf('leaf')
const inner = await blockOf([leaf.cid])
const root = await blockOf([inner.cid])
const [cid, SITE] = [String(root.cid), testCid(1)]
const TREE_CLAIM = { holder: 'tree', id: '' } as PinClaim

/** A node with some blocks, and a log that lists `inner` below the erased `root`. */
class Peer {
  readonly stored = new Map([root, inner, leaf].map((block) => [String(block.cid), block.bytes]))
  readonly listed: Uint8Array[] = [inner.cid.bytes]
  readonly pinned = new Set<string>()
  readonly ended: string[] = []
  blocks: DeniedBlock[] = [{ cid, erasedIndex: 5 }]
  /** While there are entries, the site is the root of a tree. */
  files: TreeEntry[] = []
  refusal: Error | undefined
  isComplete = false
  /** The components of the latest worker. A test may replace some of them right after `start`. */
  parts!: ErasingComponents
  busyCount = 0
  wipeCount = 0
  retryCount = 0
  onChange: (() => void) | undefined

  readonly wipe: EmbeddedFeatures['wipe'] = async (pages) => {
    this.wipeCount++
    const hashes = (await Array.fromAsync(pages)).flat().map((hash) => hash.join())
    if (this.busyCount-- > 0) return { wiped: 0, pinned: 0, busy: 1, kept: [] }
    if (this.pinned.size > 0) return { wiped: 0, pinned: 1, busy: 0, kept: [{ cid, via: SITE }] }
    for (const key of this.stored.keys())
      if (hashes.includes(CID.parse(key).multihash.bytes.join())) this.stored.delete(key)
    return { wiped: 1, pinned: 0, busy: 0, kept: [] }
  }

  start(t: TestContext, folder: string, { isKubo = false, onlyStores = false, clusterId = 'cluster' } = {}): Erasing {
    const parts: ErasingComponents = {
      connector: {
        embedded: isKubo ? undefined : ({ wipe: this.wipe } as EmbeddedFeatures),
        getBlock: async (key) => this.stored.get(key) ?? Promise.reject(new IpfsRequestError(key, 'not-found')),
        unpin: async (key) => void this.pinned.delete(key),
        pinLsCid: async () => undefined
      },
      denials: {
        blocks: () => this.blocks,
        watch: (listener) => {
          this.onChange = listener
          return () => undefined
        }
      },
      erasures: {
        begin: () => assert.fail('not used'),
        addBlocks: async (_cid, blocks) => void this.listed.push(...blocks),
        end: async (_cid, roots) => {
          if (this.refusal !== undefined) throw this.refusal
          this.ended.push(...roots)
          this.blocks = [{ cid, erasedIndex: this.blocks[0]!.erasedIndex + 1 }]
          return this.blocks[0]!.erasedIndex
        },
        listed: () =>
          ReadableStream.from([{ ...this.blocks[0]!, isComplete: this.isComplete, blocks: [...this.listed] }])
      },
      pins: {
        allFollowed: async () => undefined,
        claims: async (key) => ({ cid: key, names: [], claims: this.files.length > 0 ? [TREE_CLAIM] : [] })
      },
      trees: {
        rewrite: async (_tree, { files }) => {
          if (this.refusal !== undefined) throw this.refusal
          this.files = this.files.filter(({ path }) => !files.some((edit) => edit.path === path))
          return { root: SITE, revision: 2 }
        }
      },
      lookUp: async () => ({ pin: undefined, kept: undefined }),
      tracker: {
        releaseKept: async () => undefined,
        keptPins: () => ReadableStream.from([]),
        compare: () => undefined,
        retryErased: async () => void this.retryCount++,
        versions: { list: () => [], has: () => false } as never
      },
      // As if a mirror claimed the site again at once.
      search: () => ReadableStream.from([{ found: [SITE], files: this.files, searched: 1, total: 1 }]),
      onlyStores: () => onlyStores,
      logger: { debug() {}, info() {}, warn() {}, error() {} }
    }
    this.parts = parts
    const worker = new Erasing(parts, { folder, clusterId })
    worker.start()
    t.after(() => worker.stop())
    return worker
  }

  async outcome(worker: Erasing): Promise<string> {
    for (;;) {
      const { state, why } = await worker.progress(cid, this.blocks[0]!.erasedIndex, new AbortController().signal)
      if (state !== 'working') return why || state
    }
  }
}

it('lists the blocks below an inner one whose root is wiped elsewhere, and wipes again while one is busy', async (t) => {
  const peer = Object.assign(new Peer(), { busyCount: 2 })
  peer.stored.delete(cid)
  const folder = await temporaryFolder(t)
  const worker = peer.start(t, folder)
  assert.equal(await peer.outcome(worker), 'erased')
  assert.deepEqual([peer.stored.size, peer.listed.length, peer.ended], [0, 2, []])
  await worker.stop()
  const { wipeCount } = peer
  assert.deepEqual([await peer.outcome(peer.start(t, folder)), peer.wipeCount], ['erased', wipeCount])
})

it('wipes the blocks of a refused upload although the peer has stopped right afterwards', async (t) => {
  const [peer, folder] = [new Peer(), await temporaryFolder(t)]
  const first = peer.start(t, folder)
  assert.equal(await peer.outcome(first), 'erased')
  peer.stored.set(String(leaf.cid), leaf.bytes)
  await first.refused({ cid })
  await first.stop()
  const [{ blocks }, second] = [peer, peer.start(t, folder)]
  await until(() => peer.blocks !== blocks)
  assert.deepEqual([await peer.outcome(second), peer.stored.size], ['erased', 0])
})

it('keeps a protected pin that only this peer has, and ends it once when that is allowed', async (t) => {
  const peer = Object.assign(new Peer(), {
    refusal: new ApiError('pin-protected', 'it is protected') as Error | undefined
  })
  peer.pinned.add(SITE)
  const worker = peer.start(t, await temporaryFolder(t))
  assert.deepEqual([await peer.outcome(worker), worker.status().state], ['it is protected', 'failing'])
  assert.deepEqual([peer.pinned.size, peer.wipeCount], [1, 0])
  peer.refusal = undefined
  peer.blocks = [{ cid, erasedIndex: 9 }]
  assert.deepEqual([await peer.outcome(worker), worker.status().state], ['erased', 'idle'])
  assert.deepEqual([peer.stored.size, peer.ended], [0, [SITE]])
})

it('confirms nothing while a pin needs the block, on a member that only stores', async (t) => {
  const peer = new Peer()
  peer.pinned.add(SITE)
  const worker = peer.start(t, await temporaryFolder(t), { onlyStores: true })
  assert.deepEqual([await peer.outcome(worker), peer.ended], [`${SITE} still needs it`, []])
})

it('reports the pins of Kubo once, and stays outstanding', async (t) => {
  const peer = new Peer()
  const worker = peer.start(t, await temporaryFolder(t), { isKubo: true })
  for (let count = 0; count < 3; count++) assert.match(await peer.outcome(worker), /Kubo/)
  assert.deepEqual(peer.ended, [SITE])
})

it('keeps the root of a tree pinned until it has removed the block from that tree', async (t) => {
  const files = [{ owner: 'ann', path: '/a', cid, removed: false, place: '%2Fa' }]
  const peer = Object.assign(new Peer(), { files })
  peer.refusal = new Error('too few copies')
  peer.pinned.add(SITE)
  const worker = peer.start(t, await temporaryFolder(t))
  assert.match(await peer.outcome(worker), /too few copies/)
  assert.deepEqual([[...peer.pinned], peer.ended, peer.wipeCount], [[SITE], [], 0])
  peer.refusal = undefined
  while ((await peer.outcome(worker)) !== 'erased') await setImmediate()
  assert.deepEqual([peer.files, peer.stored.size], [[], 0])
})

it('retries failed pins when one of several erased blocks is allowed again', async (t) => {
  const peer = new Peer()
  peer.blocks.push({ cid: testCid(2), erasedIndex: 6 })
  await peer.outcome(peer.start(t, await temporaryFolder(t)))
  const { retryCount } = peer
  peer.blocks = peer.blocks.slice(0, 1)
  peer.onChange!()
  await setImmediate()
  assert.equal(peer.retryCount, retryCount + 1)
})

describe('with a complete list of blocks, on a mocked clock', () => {
  const OLD = testCid(3)

  /** Starts a worker. `outcome` and `passUntil` move the clock while they wait. */
  async function start(t: TestContext, options: Parameters<Peer['start']>[2] = {}, more: Partial<Peer> = {}) {
    const folder = await temporaryFolder(t)
    t.mock.timers.enable({ apis: ['setTimeout', 'Date'] })
    t.mock.method(performance, 'now', () => Date.now())
    const peer = Object.assign(new Peer(), { isComplete: true }, more)
    const worker = peer.start(t, folder, options)
    async function passUntil(isReached: () => boolean): Promise<void> {
      for (const endMs = process.uptime() * 1000 + 30_000; !isReached(); await setImmediate()) {
        assert.ok(process.uptime() * 1000 < endMs, 'the condition was not reached')
        t.mock.timers.tick(50)
      }
    }
    async function settled<T>(work: Promise<T>): Promise<T> {
      let isSettled = false
      void Promise.allSettled([work]).then(() => {
        isSettled = true
      })
      await passUntil(() => isSettled)
      return await work
    }
    const outcome = (of = worker) => settled(peer.outcome(of))
    return { ...peer.parts, peer, worker, folder, passUntil, settled, outcome }
  }

  for (const [what, found, isInNode, expected] of [
    ['waits for the node to drop a removed pin', {}, true, /not unpinned/],
    ['does not wait for a pin that the node has dropped', {}, false, /^erased$/],
    ['does not wait for a pin that is still claimed', { pin: testPin(1) }, true, /^erased$/],
    ['does not wait for a pin that the trash retains', { kept: {} }, true, /^erased$/]
  ] as const)
    it(what, async (t) => {
      const { peer, tracker, connector, outcome } = await start(t, { onlyStores: true })
      Object.assign(peer.parts, { lookUp: async () => found })
      Object.assign(tracker, { keptPins: () => ReadableStream.from([[testPin(1)]]) })
      Object.assign(connector, { pinLsCid: async () => (isInNode ? 'recursive' : undefined) })
      assert.match(await outcome(), expected)
      assert.equal(peer.wipeCount, Number(expected.test('erased')))
    })

  const keptBy = (via: string, block = String(inner.cid)) => ({ pinned: 1, kept: [{ cid: block, via }] })
  for (const [what, wiped, isCurrent, isBehind] of [
    ['an older version keeps a listed block', keptBy(OLD), false, true],
    ['an older version may keep a listed block', { pinned: 1, kept: [] }, false, true],
    ['an older version keeps only another block', keptBy(OLD, testCid(4)), false, false],
    ['another pin keeps a listed block', keptBy(SITE), false, false],
    ['the current version keeps a listed block', keptBy(OLD), true, false],
    ['the current version may keep a listed block', { pinned: 1, kept: [] }, true, false]
  ] as const)
    it(`${isBehind ? 'wipes again after catching up' : 'is done'} if ${what}`, async (t) => {
      const { peer, worker, tracker, connector, outcome, passUntil } = await start(t, { onlyStores: true })
      const versions = new Set([OLD])
      const wipe = t.mock.fn(async () => ({ wiped: 1, busy: 0, ...wiped }))
      peer.stored.clear()
      Object.assign(peer.parts, { lookUp: async () => ({ pin: isCurrent ? testPin(3) : undefined }) })
      Object.assign(connector, { embedded: { wipe }, pinLsCid: async () => 'recursive' })
      Object.assign(tracker, {
        keptPins: () => ReadableStream.from([[...versions].map((cid) => ({ cid }))]),
        versions: { list: () => [...versions].map((cid) => ({ cid })), has: (cid: string) => versions.has(cid) }
      })
      assert.match(await outcome(), isBehind ? /older version/ : /^erased$/)
      versions.clear()
      await passUntil(() => worker.status().state === 'idle')
      assert.deepEqual([await outcome(), wipe.mock.callCount()], ['erased', isBehind ? 2 : 1])
    })

  for (const [isKubo, hasBlock] of [
    [false, true],
    [true, true],
    [false, false]
  ] as const)
    it(`unpins ${hasBlock ? 'only the older versions with' : 'no version without'} the block in ${isKubo ? 'Kubo' : 'the embedded node'}`, async (t) => {
      const { peer, tracker, connector, outcome } = await start(t, { isKubo, onlyStores: true })
      const unpin = t.mock.method(connector, 'unpin')
      const among = async (roots: { cid: string }[]) => roots.slice(0, 2).map(({ cid }) => cid)
      const openSearch = () => ({ among, [Symbol.asyncDispose]: async () => {} })
      if (!hasBlock) peer.stored.delete(cid)
      Object.assign(connector, isKubo ? { kubo: { openSearch } } : { embedded: { wipe: peer.wipe, openSearch } })
      Object.assign(peer.parts, { lookUp: async (key: string) => ({ pin: key === SITE ? testPin(1) : undefined }) })
      Object.assign(tracker.versions, { list: () => [SITE, OLD, testCid(4)].map((cid) => ({ cid })) })
      await outcome()
      assert.deepEqual(
        unpin.mock.calls.map((call) => call.arguments[0]),
        hasBlock ? [OLD] : []
      )
    })

  for (const code of ['corrupt', 'denied', 'unsupported', 'failed'] as const)
    it(`takes a block for ${code === 'failed' ? 'unknown' : 'absent'} after the error ${code}`, async (t) => {
      const { connector, outcome } = await start(t)
      t.mock.method(connector, 'getBlock', () => Promise.reject(new IpfsRequestError('no answer', code)))
      assert.match(await outcome(), code === 'failed' ? /no answer/ : /^erased$/)
    })

  it('gives up an attempt while a block stays busy', async (t) => {
    const { peer, outcome } = await start(t, { onlyStores: true }, { busyCount: Infinity })
    assert.match(await outcome(), /an upload, a read or a running pin/)
    assert.equal(peer.stored.size, 3)
  })

  for (const isListed of [false, true])
    it(`wipes nothing that ${isListed ? 'the log has allowed again' : 'is only denied'}`, async (t) => {
      const { peer, erasures, outcome } = await start(t, {}, { blocks: [{ cid, erasedIndex: isListed ? 5 : 0 }] })
      t.mock.method(erasures, 'listed', () => ReadableStream.from([{ erasedIndex: 0, isComplete: true, blocks: [] }]))
      assert.match(await outcome(), /allowed again/)
      assert.deepEqual([peer.wipeCount, peer.ended], [0, []])
    })

  it('confirms no erasure that it has not received, and none that it has done for another cluster', async (t) => {
    const { peer, worker, pins, folder, settled, outcome } = await start(t, { onlyStores: true })
    assert.equal(await outcome(), 'erased')
    assert.equal((await settled(worker.progress(cid, 6, t.signal))).state, 'working')
    t.mock.method(pins, 'allFollowed', async () => {
      peer.blocks = [...peer.blocks, { cid: OLD, erasedIndex: 7 }]
    })
    await worker.stop()
    assert.equal((await settled(worker.progress(OLD, 7, t.signal))).state, 'working')
    peer.blocks = peer.blocks.slice(0, 1)
    assert.deepEqual([await outcome(peer.start(t, folder, { clusterId: 'other' })), peer.wipeCount], ['erased', 2])
  })

  it('doubles the pause after each failure, and makes no attempt for a block that is allowed again', async (t) => {
    const { peer, worker, erasures, passUntil } = await start(t)
    const timesMs: number[] = []
    t.mock.method(erasures, 'listed', () => assert.fail(`attempt ${timesMs.push(Date.now())}`))
    await passUntil(() => timesMs.length === 4)
    assert.deepEqual(
      timesMs.slice(1).map((atMs, at) => atMs - timesMs[at]!),
      [1000, 2000, 4000]
    )
    assert.equal(worker.status().state, 'failing')
    const { retryCount } = peer
    peer.blocks = [...peer.blocks]
    peer.onChange!()
    await setImmediate()
    peer.blocks = []
    peer.onChange!()
    await setImmediate()
    assert.deepEqual([retryCount, peer.retryCount, timesMs.length], [1, 2, 4])
  })

  it('tries again with Kubo only when the request is repeated', async (t) => {
    const { peer, worker, erasures, outcome } = await start(t, { isKubo: true, onlyStores: true })
    const { mock } = t.mock.method(erasures, 'listed')
    await outcome()
    t.mock.timers.tick(3_600_000)
    await setImmediate()
    assert.deepEqual([worker.status().state, mock.callCount()], ['off', 1])
    peer.blocks = [{ cid, erasedIndex: 9 }]
    assert.match(await outcome(), /Kubo/)
    assert.equal(mock.callCount(), 2)
  })

  for (const hasFiles of [true, false])
    it(`unpins no root of a tree when it ends the pins with the block, ${hasFiles ? 'with' : 'without'} entries in trees`, async (t) => {
      const { peer, erasures, pins, connector, outcome } = await start(t)
      const [tree, shared, plain] = [4, 5, 6].map(testCid) as [string, string, string]
      const own = { holder: 'operators', id: '' } as PinClaim
      const claims = { [tree]: [TREE_CLAIM], [shared]: [TREE_CLAIM, own], [plain]: [own] }
      const files = hasFiles ? [{ owner: '', path: '/a', cid, removed: false, place: '%2Fa' }] : []
      const steps = [{ found: [tree, shared, plain], files }]
      const [unpin, end] = [t.mock.method(connector, 'unpin'), t.mock.method(erasures, 'end')]
      t.mock.method(pins, 'claims', async (key: string) => ({ cid: key, names: [], claims: claims[key] }))
      Object.assign(peer.parts, { search: () => ReadableStream.from(steps.splice(0)) })
      assert.equal(await outcome(), 'erased')
      assert.deepEqual(
        end.mock.calls.map((call) => call.arguments.slice(1, 3)),
        [[hasFiles ? [shared, plain] : [tree, shared, plain], { isComplete: true, isRepeat: true, shards: [] }]]
      )
      assert.deepEqual(
        unpin.mock.calls.map((call) => call.arguments[0]),
        [plain]
      )
    })

  it('tells the log and the node when it has completed a list to which it adds nothing', async (t) => {
    const more = { isComplete: false, listed: [inner.cid.bytes, leaf.cid.bytes] }
    const { peer, erasures, connector, outcome } = await start(t, {}, more)
    const [end, wipe] = [t.mock.method(erasures, 'end'), t.mock.fn(peer.wipe!)]
    Object.assign(connector, { embedded: { wipe } })
    Object.assign(peer.parts, { search: () => ReadableStream.from([]) })
    assert.equal(await outcome(), 'erased')
    assert.deepEqual(
      end.mock.calls.map((call) => call.arguments[2].isComplete),
      [true]
    )
    // The log of this test never records that the list is complete, and the second attempt cannot read the blocks.
    assert.deepEqual(
      wipe.mock.calls.map((call) => call.arguments[1]?.isComplete),
      [true, false]
    )
  })

  it('follows the links of a refused block, and commits the shards of all its refusals until that succeeds', async (t) => {
    const more = { isComplete: false, listed: [], stored: new Map() }
    const { peer, worker, erasures, outcome, passUntil } = await start(t, {}, more)
    await outcome()
    const { mock } = t.mock.method(erasures, 'end')
    peer.refusal = new Error('no leader')
    await worker.refused({ cid: testCid(4) })
    await worker.refused({ cid, bytes: root.bytes, shards: [SITE] })
    await worker.refused({ cid, shards: [OLD] })
    await passUntil(() => mock.callCount() === 1)
    peer.refusal = undefined
    await passUntil(() => mock.callCount() === 2)
    await outcome()
    t.mock.timers.tick(60_000)
    await setImmediate()
    const call = [cid, [], { isComplete: false, isRepeat: true, shards: [SITE, OLD] }]
    assert.deepEqual(
      mock.calls.map((call) => call.arguments.slice(0, 3)),
      [call, call]
    )
    assert.deepEqual(
      peer.listed.map((bytes) => String(CID.decode(bytes))),
      [String(inner.cid)]
    )
  })
})
