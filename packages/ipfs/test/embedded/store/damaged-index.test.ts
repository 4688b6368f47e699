/** Tests that the embedded node finds its blocks again, also if it was killed while it looked for them. */

import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { readdir, rm, truncate, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { it } from 'node:test'
import { LevelDatastore } from 'datastore-level'
import { CID } from 'multiformats/cid'
import { BlockStore } from '../../../src/embedded/store/block-store.ts'
import { randomBlock, streamOf } from '../../blocks.ts'
import { temporaryFolder } from '../embedded-node.ts'
import { startNode } from './churn.ts'

it('an audit for lost blocks that was interrupted begins again', { timeout: 20_000 }, async (t) => {
  const folder = await temporaryFolder()
  t.after(() => rm(folder, { recursive: true, force: true }))
  const signal = new AbortController().signal
  const lost = randomBlock()
  const first = await startNode(folder)
  await first.uploads.put(streamOf([lost]), 1, signal)
  await first.stop()

  // The new index knows another block, as if the process had been killed after it had found some.
  const index = join(folder, 'index')
  await rm(index, { recursive: true })
  const database = new LevelDatastore(index)
  await database.open()
  const store = new BlockStore({ folder, database })
  store.open()
  const found = randomBlock()
  await store.put(CID.parse(found.cid), found.bytes)
  await store.close()
  await database.close()
  await writeFile(`${index}.damaged`, '')

  const second = await startNode(folder)
  for (const { cid, bytes } of [lost, found])
    assert.deepEqual(Buffer.from(await second.loader.getBlock(cid, true, signal)), Buffer.from(bytes))
  assert.equal(existsSync(`${index}.damaged`), false)
  await second.stop()
})

it('a table of the database that cannot be read is repaired by the next start', { timeout: 20_000 }, async (t) => {
  const folder = await temporaryFolder()
  t.after(() => rm(folder, { recursive: true, force: true }))
  const signal = new AbortController().signal
  const block = randomBlock()
  const first = await startNode(folder)
  await first.uploads.put(streamOf([block]), 1, signal)
  await first.stop()
  // LevelDB moves the records from its log to a table.
  await (await startNode(folder)).stop()
  const index = join(folder, 'index')
  const tables = (await readdir(index)).filter((name) => name.endsWith('.ldb'))
  assert.ok(tables.length > 0)
  for (const name of tables) await truncate(join(index, name), 0)

  const stuck = Promise.withResolvers<unknown>()
  const damaged = await startNode(folder, 0, { onStuck: stuck.resolve }).catch(stuck.resolve)
  assert.match(String(await stuck.promise), /IO error/)
  await damaged?.stop()
  const second = await startNode(folder)
  assert.deepEqual(Buffer.from(await second.loader.getBlock(block.cid, true, signal)), Buffer.from(block.bytes))
  await second.stop()
})
