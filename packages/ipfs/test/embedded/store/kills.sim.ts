/**
 * Kills a node with SIGKILL during each kind of background work, while DAGs that share blocks are pinned and unpinned. Each round begins with a folder
 * from before packs had tables (`old-folder.ts`).
 */

import assert from 'node:assert/strict'
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdir, readdir, rename, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { it, type TestContext } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { parseCid } from '../../../src/dag/cids.ts'
import type { EmbeddedNodeInit } from '../../../src/embedded/init.ts'
import type { EmbeddedNode } from '../../../src/embedded/node.ts'
import { collect, node, streamOf } from '../../blocks.ts'
import { temporaryFolder } from '../embedded-node.ts'
import { randomOf, SMALL_TABLES, startNode } from './churn.ts'
import type { Work } from './churn-until-killed.ts'
import { OLD_FOLDER, oldPins, oldRoots } from './old-folder.ts'
import { stopAfter } from './test-store.ts'

type Disks = NonNullable<EmbeddedNodeInit['disks']>

const SEED = Number(process.env.QUORATE_SEED ?? 1)
/** The seed chooses whether the kill comes at the first, second or third such moment (`kill-points.ts`). */
const KILLS: readonly (readonly [Work, moment: string, what: string])[] = [
  ['collection', 'after write', 'has deleted locations'],
  ['compaction', 'after append', 'waits for the locations of its copies'],
  ['compaction', 'before unlinkSync', 'is about to delete a pack'],
  ['compaction', 'after unlinkSync', 'has deleted a pack'],
  ['counting', 'after write', 'has changed a table'],
  ['migration', 'halfway through writeSync', 'has written half of a table'],
  ['migration', 'after writeSync', 'has written a table that the index does not know'],
  ['emptying', 'after open', 'is copying a pack'],
  ['emptying', 'after rename', 'has a pack on both disks']
]

const never = new AbortController().signal
const roots = new Map(oldRoots.map((root) => [root.cid, root]))

async function eventually(t: TestContext, condition: () => boolean | Promise<boolean>): Promise<void> {
  while (!(await condition())) await delay(20, undefined, { signal: t.signal })
}

async function assertStored(ipfs: EmbeddedNode, cids: Iterable<string>): Promise<void> {
  for (const block of new Set([...cids].flatMap((cid) => roots.get(cid)!.blocks)))
    assert.equal(
      Buffer.compare(await ipfs.loader.getBlock(block.cid, true, never), block.bytes),
      0,
      `${block.cid} differs`
    )
}

/** Pins a folder of all pinned roots in each lineage of `churn`, with whatever table the kill has left. */
async function assertCountsExact(ipfs: EmbeddedNode, pinned: ReadonlySet<string>): Promise<void> {
  for (const lineage of ['loop 0', 'loop 1']) {
    const below = [...new Set([...pinned].flatMap((cid) => roots.get(cid)!.blocks))]
    const folder = node(below.filter(({ cid }) => pinned.has(cid)))
    const pin = { cid: folder.cid, mode: 'recursive', lineage } as const
    await ipfs.uploads.put(streamOf([folder]), 0, never)
    await ipfs.pinner.pin(pin.cid, pin, never, () => undefined)
    ipfs.uploads.end(0)
    const bytes = [...below, folder].reduce((sum, block) => sum + block.bytes.length, 0)
    assert.deepEqual(await ipfs.sizes.get([pin]), [bytes])
  }
}

/** Moves the packs to a disk of the node that is being emptied, and adds an empty disk. */
async function twoDisks(folder: string): Promise<Disks> {
  const disks = ['old', 'new'].map((name) => ({ folder: join(folder, name), capacityBytes: 0, drain: name === 'old' }))
  await rename(join(folder, 'packs'), join(folder, 'old'))
  await mkdir(join(folder, 'new'))
  await writeFile(join(folder, 'store.id'), 'store\n')
  await writeFile(join(folder, 'old/quorate-disk'), 'store old\n')
  await writeFile(join(folder, 'new/quorate-disk'), '')
  return disks
}

/** Resolves to the pins that were acknowledged, and not taken back, at the time of the kill. */
async function runUntilKilled(t: TestContext, args: readonly (string | number)[]): Promise<Set<string>> {
  const script = join(import.meta.dirname, 'churn-until-killed.ts')
  const child = spawn(process.execPath, ['--conditions=quorate-source', script, ...args.map(String)], {
    stdio: ['ignore', 'pipe', 'inherit'],
    signal: t.signal,
    killSignal: 'SIGKILL'
  })
  const [output] = await Promise.all([text(child.stdout), once(child, 'close')])
  const lines = output.trimEnd().split('\n')
  assert.equal(child.signalCode, 'SIGKILL')
  assert.equal(lines.at(-1), 'killed')
  const pinned = new Set(oldPins)
  for (const [event, cid] of lines.map((line) => line.split(' '))) {
    if (event === 'pinned') pinned.add(cid!)
    if (event === 'unpinning') pinned.delete(cid!)
  }
  return pinned
}

async function round(t: TestContext, work: Work, moment: string, count: number): Promise<void> {
  const folder = await temporaryFolder()
  t.after(() => rm(folder, { recursive: true, force: true }))
  execFileSync('tar', ['-xzf', OLD_FOLDER, '-C', folder])
  const disks = work === 'emptying' ? await twoDisks(folder) : []
  const pinned = await runUntilKilled(t, [work, moment, count, SEED + count, folder, JSON.stringify(disks)])
  const withNode = async (check: (ipfs: EmbeddedNode) => Promise<void>): Promise<void> => {
    const ipfs = await startNode(folder, 0, {}, { disks }, undefined, SMALL_TABLES)
    await stopAfter(ipfs, check(ipfs))
  }

  await withNode(async (ipfs) => {
    await eventually(t, () => ipfs.disks.statuses().every(({ state }) => state !== 'missing'))
    await assertStored(ipfs, pinned)
    for (const cid of pinned) assert.equal(ipfs.pins.get(parseCid(cid)), 'recursive', `${cid} is not pinned`)
    // Some pins were written, and not acknowledged. They must be whole too.
    for await (const { cid } of ipfs.pinner.list()) pinned.add(cid)
    if (work === 'counting') await assertCountsExact(ipfs, pinned)
    if (work === 'emptying') {
      await eventually(t, () => ipfs.disks.statuses().some(({ state }) => state === 'drained'))
      assert.deepEqual(await readdir(join(folder, 'old')), ['quorate-disk'])
    }
    await collect(ipfs.collector.collect(never))
    await assertStored(ipfs, pinned)
  })

  // The packs alone, with the tables that the kill may have interrupted, still have all of it.
  await rm(join(folder, 'index'), { recursive: true })
  await withNode((ipfs) =>
    eventually(t, () =>
      assertStored(ipfs, pinned).then(
        () => true,
        (error) => (error.code === 'not-found' ? false : Promise.reject(error))
      )
    )
  )
}

const random = randomOf(SEED)
for (const [work, moment, what] of KILLS) {
  const count = 1 + Math.floor(random() * 3)
  it(`keeps every acknowledged pin whole after kill -9 when the ${work} ${what}`, { timeout: 180_000 }, (t) =>
    round(t, work, moment, count)
  )
}
