import assert from 'node:assert/strict'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { afterEach, beforeEach, it } from 'node:test'
import { LevelDatastore } from 'datastore-level'
import { CID } from 'multiformats/cid'
import { BlockStore } from '../../../src/embedded/store/block-store.ts'
import { Scrubber } from '../../../src/embedded/store/scrubber.ts'
import { randomBlock } from '../../blocks.ts'
import { quiet, temporaryFolder } from '../embedded-node.ts'

const DAY_MS = 86_400_000
const BLOCKS = 100
let folder: string
let database: LevelDatastore
let store: BlockStore

beforeEach(async () => {
  folder = await temporaryFolder()
  database = new LevelDatastore(join(folder, 'index'))
  await database.open()
  store = new BlockStore({ folder, database })
  store.open()
  for (const { cid, bytes } of Array.from({ length: BLOCKS }, () => randomBlock(100_000)))
    await store.put(CID.parse(cid), bytes)
  await store.commit()
})

afterEach(async () => {
  await store.close()
  await database.close()
  await rm(folder, { recursive: true, force: true })
})

/** One run of a peer. It ends after it has read `count` blocks, or with 0 as soon as it has stored its progress. */
async function run(count: number): Promise<string[]> {
  const read: string[] = []
  const stop = new AbortController()
  const blocks = {
    index: store.index,
    commit: (...args: Parameters<BlockStore['commit']>) =>
      store.commit(...args).finally(() => count === 0 && stop.abort()),
    verify(cid: CID) {
      if (read.push(cid.toString()) === count) stop.abort()
      return store.verify(cid)
    }
  }
  const scrubber = new Scrubber({ blocks, logger: quiet, intervalMs: DAY_MS })
  const stopped = new Promise((resolve) => stop.signal.addEventListener('abort', () => resolve(scrubber.stop())))
  scrubber.start()
  await stopped
  assert.equal(scrubber.status().progress?.done ?? 0, read.length)
  return read
}

it('counts the interval across restarts, and continues an interrupted pass', { timeout: 30_000 }, async (t) => {
  assert.deepEqual(await run(0), [])
  const tomorrowMs = Date.now() + DAY_MS
  t.mock.method(Date, 'now', () => tomorrowMs)
  const first = await run(30)
  assert.ok(first.length < BLOCKS)
  const second = await run(BLOCKS - first.length)
  assert.equal(new Set([...first, ...second]).size, BLOCKS)
})
