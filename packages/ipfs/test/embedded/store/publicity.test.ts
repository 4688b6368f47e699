/** Tests which blocks the embedded node calls public, against the pins that it has. */

import assert from 'node:assert/strict'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { it, type TestContext } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { LevelDatastore } from 'datastore-level'
import type { IpfsBlock } from '../../../src/connector.ts'
import { blockKey, parseCid } from '../../../src/dag/cids.ts'
import type { EmbeddedNode } from '../../../src/embedded/node.ts'
import type { NodePinOptions } from '../../../src/embedded/pinning/pinner.ts'
import { BlockStore } from '../../../src/embedded/store/block-store.ts'
import { collect, node, randomBlock, streamOf } from '../../blocks.ts'
import { quiet, temporaryFolder } from '../embedded-node.ts'
import { forest, randomOf, SMALL_TABLES, startNode } from './churn.ts'

const { signal } = new AbortController()
let uploads = 0

/** Returns a function that stops the running node, lets `change` alter its folder, and starts it again. */
async function nodeIn(t: TestContext) {
  const folder = await temporaryFolder()
  let running: EmbeddedNode | undefined
  t.after(async () => {
    await running?.stop()
    await rm(folder, { recursive: true, force: true })
  })
  return async (change?: (folder: string) => Promise<unknown>): Promise<EmbeddedNode> => {
    await running?.stop()
    await change?.(folder)
    running = await startNode(folder, 0, {}, {}, quiet, SMALL_TABLES)
    return running
  }
}

/** Uploads blocks, and pins the first. */
async function add(ipfs: EmbeddedNode, blocks: readonly IpfsBlock[], options: Partial<NodePinOptions> = {}) {
  const id = uploads++
  await ipfs.uploads.put(streamOf(blocks), id, signal)
  await ipfs.pinner.pin(blocks[0]!.cid, { mode: 'recursive', ...options }, signal, () => undefined)
  ipfs.uploads.end(id)
}

const isPublic = (ipfs: EmbeddedNode, { cid }: IpfsBlock): boolean => ipfs.publicity.isPublic(blockKey(parseCid(cid)))
const publicAmong = (ipfs: EmbeddedNode, blocks: readonly IpfsBlock[]): string[] =>
  blocks.filter((block) => isPublic(ipfs, block)).map(({ cid }) => cid)

async function until(condition: () => boolean): Promise<void> {
  while (!condition()) await turn()
}

async function withIndex(folder: string, change: (database: LevelDatastore) => Promise<unknown>): Promise<void> {
  const database = new LevelDatastore(join(folder, 'index'))
  await database.open()
  await change(database)
  await database.close()
}

it('keeps exactly the blocks of public pins public, while pins change and collections run', async (t) => {
  const ipfs = await (await nodeIn(t))()
  const roots = forest(3).filter(({ blocks }) => blocks.every(({ bytes }) => bytes.length < 1e6))
  const all = [...new Set(roots.flatMap(({ blocks }) => blocks))]
  const published = new Set<(typeof roots)[number]>()
  const wanted = () => all.filter((block) => published.values().some(({ blocks }) => blocks.includes(block)))
  const random = randomOf(5)
  for (let round = 0; round < 12; round++) {
    const change = async (lane: number): Promise<void> => {
      for (const root of roots.filter((_root, at) => at % 3 === lane && random() < 0.5)) {
        const draw = random()
        published.delete(root)
        if (draw < 0.25) await ipfs.pinner.unpin(root.cid)
        else await add(ipfs, root.blocks, { isPrivate: draw < 0.65, lineage: lane === 0 ? undefined : `lane ${lane}` })
        if (draw >= 0.65) published.add(root)
      }
    }
    await Promise.all([change(0), change(1), change(2), collect(ipfs.collector.collect(signal))])
    assert.equal(publicAmong(ipfs, wanted()).length, wanted().length, `round ${round}`)
    await collect(ipfs.collector.collect(signal))
    assert.deepEqual(
      publicAmong(ipfs, all),
      wanted().map(({ cid }) => cid),
      `round ${round}`
    )
  }
})

it('publishes the branches that a version shares with its private predecessor', async (t) => {
  const ipfs = await (await nodeIn(t))()
  const leaf = randomBlock()
  const branch = node([leaf])
  await add(ipfs, [node([branch]), branch, leaf], { isPrivate: true, lineage: 'tree' })
  assert.deepEqual(publicAmong(ipfs, [branch, leaf]), [])
  await add(ipfs, [node([branch])], { lineage: 'tree' })
  assert.deepEqual(publicAmong(ipfs, [branch, leaf]), [branch.cid, leaf.cid])
})

it('publishes only the root of a direct pin, and an upload only on request', async (t) => {
  const ipfs = await (await nodeIn(t))()
  const [leaf, loose] = [randomBlock(), randomBlock()]
  const root = node([leaf])
  await add(ipfs, [root, leaf], { mode: 'direct' })
  await ipfs.uploads.put(streamOf([loose]), uploads++, signal, { isPublic: true })
  assert.deepEqual(publicAmong(ipfs, [root, leaf, loose]), [root.cid, loose.cid])
  await assert.rejects(ipfs.loader.getBlock(leaf.cid, true, signal, 'only-public'), { code: 'not-found' })
  const seen = [root, leaf, randomBlock()].map(({ cid }) => ipfs.publicity.visibilityOf(parseCid(cid)))
  assert.deepEqual(seen, ['public', 'private', 'absent'])
})

it('withdraws a pin that is made private without a collection, also after a restart', {
  timeout: 20_000
}, async (t) => {
  const restart = await nodeIn(t)
  const first = await restart()
  const [own, shared] = [randomBlock(), randomBlock()]
  const root = node([own, shared])
  await add(first, [root, own, shared])
  await add(first, [shared])
  await first.publicity.stop()
  await add(first, [root], { isPrivate: true })
  assert.ok(isPublic(first, root))
  const second = await restart()
  await until(() => !isPublic(second, own))
  assert.deepEqual(publicAmong(second, [root, own, shared]), [shared.cid])
})

it('leaves an upload without a pin public, unless a tree with its older versions is withdrawn', {
  timeout: 20_000
}, async (t) => {
  const ipfs = await (await nodeIn(t))()
  const [leaf, loose, tree] = [randomBlock(), randomBlock(), randomBlock()]
  const root = node([leaf])
  await add(ipfs, [root, leaf])
  await add(ipfs, [tree], { lineage: 'tree' })
  await ipfs.uploads.put(streamOf([loose]), uploads, signal, { isPublic: true })
  ipfs.uploads.end(uploads++)
  await add(ipfs, [root], { isPrivate: true })
  await until(() => !isPublic(ipfs, leaf))
  assert.deepEqual(publicAmong(ipfs, [root, leaf, loose, tree]), [loose.cid, tree.cid])
  await add(ipfs, [tree], { isPrivate: true, lineage: 'tree' })
  await until(() => !isPublic(ipfs, tree))
  assert.deepEqual(publicAmong(ipfs, [loose]), [])
})

for (const [harm, change] of Object.entries({
  lost: (folder: string) => rm(join(folder, 'index'), { recursive: true }),
  'lacks a label': (folder: string) =>
    withIndex(folder, async ({ db }) => {
      const range = { gt: '/label/', lt: '/label0', limit: 1 }
      await db.clear(range)
    })
}))
  it(`withholds everything until it is pinned again, if its index is damaged (${harm})`, async (t) => {
    const restart = await nodeIn(t)
    const first = await restart()
    const [leaf, secret] = [randomBlock(), randomBlock()]
    const root = node([leaf])
    await add(first, [root, leaf])
    await add(first, [secret], { isPrivate: true })
    const second = await restart(change)
    assert.deepEqual(
      [publicAmong(second, [root, leaf, secret]), await second.pins.arePublic([root.cid])],
      [[], [false]]
    )
    await second.pinner.pin(root.cid, { mode: 'recursive' }, signal, () => undefined)
    assert.deepEqual(publicAmong(second, [root, leaf, secret]), [root.cid, leaf.cid])
  })

it('serves the packs of an earlier release only until its upgrade has ended, and never again', async (t) => {
  const restart = await nodeIn(t)
  const [site, old, added] = [randomBlock(), randomBlock(), randomBlock()]
  const upgrading = await restart((folder) =>
    withIndex(folder, async (database) => {
      const store = new BlockStore({ folder, database })
      store.open()
      for (const { cid, bytes } of [site, old]) await store.put(parseCid(cid), bytes)
      await store.close()
    })
  )
  await add(upgrading, [added], { isPrivate: true })
  const again = await restart()
  assert.deepEqual(publicAmong(again, [site, old, added]), [site.cid, old.cid])
  await add(again, [site])
  await again.publicity.endUpgrade()
  assert.deepEqual(publicAmong(again, [site, old, added]), [site.cid])
  assert.deepEqual(publicAmong(await restart((folder) => rm(join(folder, 'labels'))), [site, old, added]), [site.cid])
})
