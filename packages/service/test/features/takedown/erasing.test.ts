import assert from 'node:assert/strict'
import { it, type TestContext } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { encode } from '@ipld/dag-cbor'
import { ApiError, type PinClaim, type TreeEntry } from '@quorate/client/api'
import { type EmbeddedFeatures, IpfsRequestError } from '@quorate/ipfs'
import type { DeniedBlock } from '@quorate/ports'
import { CID } from 'multiformats/cid'
import { sha256 } from 'multiformats/hashes/sha2'
import { Erasing, type ErasingComponents } from '../../../src/features/takedown/erase/erasing.ts'
import { until } from '../../cluster/consensus/fakes.ts'
import { temporaryFolder, testCid } from '../../state/fixtures.ts'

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

  start(t: TestContext, folder: string, { isKubo = false, onlyStores = false } = {}): Erasing {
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
        listed: () => ReadableStream.from([{ ...this.blocks[0]!, isComplete: false, blocks: [...this.listed] }])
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
    const worker = new Erasing(parts, { folder, clusterId: 'cluster' })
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
