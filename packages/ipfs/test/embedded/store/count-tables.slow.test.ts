/** Pinning by difference must give the same pins and sizes as walking the whole DAG, and must read much less. */

import assert from 'node:assert/strict'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { it, type TestContext } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { LevelDatastore } from 'datastore-level'
import { CID } from 'multiformats/cid'
import { identity } from 'multiformats/hashes/identity'
import type { IpfsBlock, PinProgress } from '../../../src/connector.ts'
import { blockKey, inlineBytes, parseCid } from '../../../src/dag/cids.ts'
import { linksOf } from '../../../src/dag/links.ts'
import { DenyList } from '../../../src/deny/deny-list.ts'
import type { EmbeddedNode } from '../../../src/embedded/node.ts'
import type { NodePinOptions } from '../../../src/embedded/pinning/pinner.ts'
import type { CountLimits } from '../../../src/embedded/store/count-tables.ts'
import { block, collect, node } from '../../blocks.ts'
import { temporaryFolder } from '../embedded-node.ts'
import { randomOf, SMALL_TABLES, startNode } from './churn.ts'

const SEED = Number(process.env.QUORATE_SEED ?? 1)
const never = new AbortController().signal

/** A node, and a stand-in for the other nodes from which it fetches blocks. */
class Holder {
  ipfs!: EmbeddedNode
  reads = 0
  /** Called before a block is sent to the node. It may delay the block. */
  beforeSend = async (_cid: string, _signal: AbortSignal): Promise<unknown> => undefined
  readonly #made = new Map<string, Uint8Array>()
  readonly #folder: string
  readonly #limits: CountLimits

  private constructor(folder: string, limits: CountLimits) {
    this.#folder = folder
    this.#limits = limits
  }

  static async start(t: TestContext, limits: CountLimits = {}): Promise<Holder> {
    const holder = new Holder(await temporaryFolder(), limits)
    await holder.#start()
    t.after(async () => {
      await holder.ipfs.stop()
      await rm(holder.#folder, { recursive: true, force: true })
    })
    return holder
  }

  async #start(): Promise<void> {
    this.ipfs = await startNode(this.#folder, 0, {}, {}, undefined, this.#limits)
    const { blocks, network } = this.ipfs
    const get = blocks.get.bind(blocks)
    blocks.get = (cid) => {
      this.reads++
      return get(cid)
    }
    network.exchange.want = async (cid, signal, take) => {
      await this.beforeSend(cid.toString(), signal)
      return take(this.#made.get(blockKey(cid))!)
    }
  }

  /** @returns the number of tables that were in the index, and of their entries */
  async restart(): Promise<{ tables: number; entries: number }> {
    await this.ipfs.stop()
    const { db } = new LevelDatastore(join(this.#folder, 'index'))
    const count = async (name: string) => (await db.keys({ gt: `/${name}/`, lt: `/${name}0` }).all()).length
    const found = { tables: await count('counted'), entries: await count('count') }
    await db.close()
    await this.#start()
    return found
  }

  offer(made: IpfsBlock): IpfsBlock {
    this.#made.set(blockKey(parseCid(made.cid)), made.bytes)
    return made
  }

  file = (text: string): IpfsBlock => this.offer(block(Buffer.from(text)))
  folder = (children: readonly IpfsBlock[]): IpfsBlock => this.offer(node(children, Uint8Array.of(8, 1)))

  /** Makes folders with 30 files each. */
  folders(count: number, name = ''): IpfsBlock[] {
    const files = (at: number) => Array.from({ length: 30 }, (_, file) => this.file(`${name} ${at} ${file}`))
    return Array.from({ length: count }, (_, at) => this.folder(files(at)))
  }

  /** @returns the last progress */
  async pin({ cid }: IpfsBlock, hint: Partial<NodePinOptions> = { lineage: 'tree', isPrivate: true }, signal = never) {
    let last: PinProgress | undefined
    await this.ipfs.pinner.pin(cid, { mode: 'recursive', ...hint }, signal, (progress) => {
      assert.ok(progress.blocks >= (last?.blocks ?? 0))
      last = progress
    })
    return last
  }

  /** Returns the size of each distinct block of a DAG, by a walk that shares no code with the node's. */
  blocksOf(cid: CID, sizes = new Map<string, number>(), seen = new Set<string>()): Map<string, number> {
    if (seen.has(cid.toString())) return sizes
    seen.add(cid.toString())
    const bytes = inlineBytes(cid) ?? this.#made.get(blockKey(cid))!
    if (inlineBytes(cid) === undefined) sizes.set(block(bytes).cid, bytes.length)
    for (const link of linksOf(cid, bytes)) this.blocksOf(link, sizes, seen)
    return sizes
  }

  async assertPinned({ cid }: IpfsBlock): Promise<void> {
    const sizes = this.blocksOf(parseCid(cid))
    assert.equal(this.ipfs.pins.get(parseCid(cid)), 'recursive')
    for (const one of sizes.keys()) assert.ok(this.ipfs.blocks.has(parseCid(one)), `${one} is missing`)
    const bytes = [...sizes.values()].reduce((sum, size) => sum + size, 0)
    assert.deepEqual(await this.ipfs.sizes.get([{ cid, mode: 'recursive' }]), [bytes])
  }

  async lose(cid: string): Promise<void> {
    const { blocks } = this.ipfs
    const key = blockKey(parseCid(cid))
    await blocks.commit()
    const place = blocks.index.place(key)
    if (place !== undefined) blocks.forget(key, place)
  }

  collect = (): Promise<unknown[]> => collect(this.ipfs.collector.collect(never))

  /** Withholds a block. `asked` resolves when the node has requested it. */
  withhold({ cid }: IpfsBlock): { asked: Promise<void>; send: () => void } {
    const [asked, sent] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
    this.beforeSend = async (wanted, signal) => {
      if (wanted !== cid) return
      asked.resolve()
      signal.addEventListener('abort', () => sent.reject(signal.reason))
      await sent.promise
    }
    return { asked: asked.promise, send: sent.resolve }
  }
}

for (const seed of [SEED, SEED + 1, SEED + 2]) {
  it(`pins whole DAGs with exact sizes, whatever happens between the versions (seed ${seed})`, async (t) => {
    const holder = await Holder.start(t, { ...SMALL_TABLES, batchEntries: seed % 2 === 0 ? 1000 : 8 })
    const random = randomOf(seed)
    const pick = <T>(items: readonly T[]): T => items[Math.floor(random() * items.length)]!
    const made = Array.from({ length: 8 }, (_, at) => holder.file(`file ${at}`))
    const some = () => Array.from({ length: 1 + random() * 3 }, () => pick(made))
    const inlined = ({ bytes }: IpfsBlock) => ({ cid: CID.createV1(0x70, identity.digest(bytes)).toString(), bytes })
    const makers = [
      () => holder.file(`file ${random()}`),
      () => holder.folder(some()),
      () => holder.folder([...some(), holder.folder(some())]),
      // The same block as a folder, but without links.
      () => holder.offer(block(pick(made).bytes)),
      () =>
        inlined(
          node(
            some().filter(({ cid }) => cid.length < 100),
            Uint8Array.of(8, 1)
          )
        )
    ]
    const entries = some()
    const pinned: IpfsBlock[] = []
    let skips = 0
    for (let step = 0; step < 70; step++) {
      // Several edits make one version, as for a holder that skips versions.
      do {
        made.push(pick(makers)())
        entries.splice(
          random() * entries.length,
          entries.length > 8 ? 2 : 0,
          random() < 0.7 ? made.at(-1)! : pick(made)
        )
      } while (random() < 0.5)
      const root = holder.folder([...entries, holder.file(`step ${step}`)])
      const previous = pinned.at(-1)
      while (pinned.length > 0 && random() < 0.55) await holder.ipfs.pinner.unpin(pinned.shift()!.cid)
      const event = random()
      if (event < 0.1) await holder.collect()
      else if (event < 0.18) await holder.lose(pick([...holder.blocksOf(parseCid(root.cid)).keys()]))
      else if (event < 0.23) await holder.restart()
      const collecting = random() < 0.2 ? holder.collect() : undefined
      holder.beforeSend = async () => random() < 0.2 && (await delay(1))
      const progress = await holder.pin(root, random() < 0.8 ? { lineage: 'tree' } : { updateFrom: previous?.cid })
      if (progress!.unreadBlocks! > 0) skips++
      if (collecting !== undefined) await collecting
      await holder.assertPinned(root)
      pinned.push(root)
    }
    assert.ok(skips > 20)
  })
}

it('reads only what has changed, also for a copy, after a collection, a restart, or an early unpin', async (t) => {
  const holder = await Holder.start(t)
  const large = holder.folder(holder.folders(40))
  let root = holder.folder([large])
  assert.equal((await holder.pin(root))?.unreadBlocks, 0)
  const unpin = () => holder.ipfs.pinner.unpin(root.cid)
  const edits: [IpfsBlock[], before?: () => Promise<unknown>][] = [
    [[large, holder.file('a')]],
    [[large, holder.folder([large])], holder.collect],
    [[holder.folder([large])], () => holder.restart()],
    [[large, holder.file('b')], unpin]
  ]
  for (const [entries, before] of edits) {
    await before?.()
    const next = holder.folder(entries)
    holder.reads = 0
    assert.ok((await holder.pin(next))!.unreadBlocks! > 0, 'a skipped branch must not count as checked')
    assert.ok(holder.reads <= 4, `${holder.reads} blocks were read`)
    await holder.assertPinned(next)
    await unpin()
    root = next
  }
})

it('reads no count for the links that a changed folder shares with its previous version', async (t) => {
  const holder = await Holder.start(t)
  const folders = holder.folders(100)
  await holder.pin(holder.folder(folders))
  const { index } = holder.ipfs.blocks
  const get = t.mock.method(index, 'get')
  const files = Array.from({ length: 30 }, (_, file) => holder.file(file === 0 ? 'new' : ` 7 ${file}`))
  const root = holder.folder(folders.with(7, holder.folder(files)))
  await holder.pin(root)
  const counts = get.mock.calls.filter(({ arguments: [key] }) => key.startsWith('/count/'))
  assert.equal(counts.length, 6, 'the root, the folder and the file of each version')
  await holder.assertPinned(root)
})

it('pins by difference with updateFrom, from the second update on', async (t) => {
  const holder = await Holder.start(t)
  const large = holder.folder(holder.folders(20))
  const [first, second, third] = ['a', 'b', 'c'].map((text) => holder.folder([large, holder.file(text)]))
  await holder.pin(first!, {})
  await holder.pin(second!, { updateFrom: first!.cid })
  holder.reads = 0
  await holder.pin(third!, { updateFrom: second!.cid })
  assert.equal(holder.reads, 1)
  await holder.assertPinned(third!)
})

it('keeps no table for a small DAG, and only a few for DAGs that are gone', async (t) => {
  const holder = await Holder.start(t, { minBlocks: 20 })
  await holder.pin(holder.folder([holder.file('small')]))
  assert.deepEqual(await holder.restart(), { tables: 0, entries: 0 })
  for (const root of holder.folders(20)) {
    await holder.pin(root, { lineage: root.cid })
    await holder.ipfs.pinner.unpin(root.cid)
  }
  await holder.ipfs.tables.settled()
  assert.deepEqual(await holder.restart(), { tables: 16, entries: 16 * 31 })
  await holder.ipfs.tables.settled()
  assert.deepEqual(await holder.restart(), { tables: 0, entries: 0 })
})

it('fails if a skipped branch has an erased block, but not if the block is only denied or was removed', async (t) => {
  const holder = await Holder.start(t, { minBlocks: 1 })
  const [bad, good] = holder.folders(2) as [IpfsBlock, IpfsBlock]
  const { cid } = holder.file(' 0 0')
  await holder.pin(holder.folder([bad, good]))
  holder.ipfs.setDenyList(DenyList.of([{ cid, erasedIndex: 0 }]))
  await holder.pin(holder.folder([good, bad]))
  holder.ipfs.setDenyList(DenyList.of([{ cid, erasedIndex: 1 }]))
  for (const entries of [[bad], [bad, bad]])
    await assert.rejects(holder.pin(holder.folder(entries)), { code: 'denied' })
  await holder.pin(holder.folder([good]))
  await holder.assertPinned(holder.folder([good]))
})

for (const event of ['a collection', 'a loss'] as const) {
  it(`has the skipped blocks after ${event} during a pin whose previous version is unpinned`, async (t) => {
    const holder = await Holder.start(t, { minBlocks: 1 })
    const shared = holder.folders(2)
    const [old, slow] = [holder.folder(shared), holder.folder([shared[1]!])]
    await holder.pin(old)
    await holder.ipfs.pinner.unpin(old.cid)
    const { asked, send } = holder.withhold(slow)
    const root = holder.folder([shared[0]!, slow])
    const pinning = holder.pin(root)
    await asked
    if (event === 'a loss') await holder.lose(holder.file(' 0 0').cid)
    else assert.deepEqual(await holder.collect(), [])
    send()
    await pinning
    await holder.assertPinned(root)
  })
}

it('continues the fetch of a cancelled version for the next one, and does not pin it', async (t) => {
  const holder = await Holder.start(t)
  const large = holder.folder(holder.folders(20))
  const { asked, send } = holder.withhold(holder.file(' 19 29'))
  const [old, skipped, root] = ['a', 'b', 'c'].map((text) => holder.folder([large, holder.file(text)]))
  const cancel = new AbortController()
  const cancelled = [old!, skipped!].map((one) => assert.rejects(holder.pin(one, undefined, cancel.signal)))
  await asked
  cancel.abort()
  await Promise.all(cancelled)
  const pinning = holder.pin(root!)
  send()
  assert.ok((await pinning)!.blocks > 600, 'the waiting pin shows the progress of the fetch')
  assert.equal(holder.reads, 1)
  await holder.assertPinned(root!)
  assert.deepEqual(await collect(holder.ipfs.pinner.list()), [{ cid: root!.cid, mode: 'recursive' }])
})

it('lets a newer version pass a fetch whose blocks nobody sends, which then continues by itself', async (t) => {
  const holder = await Holder.start(t, { minBlocks: 1 })
  const gone = holder.file('gone')
  const { asked } = holder.withhold(gone)
  const [old, root] = [holder.folder([gone]), holder.folder([holder.file('new')])]
  const stalled = holder.pin(old)
  await asked
  const again = holder.withhold(gone)
  await holder.pin(root)
  await holder.assertPinned(root)
  again.send()
  await stalled
  await holder.assertPinned(old)
})
