import assert from 'node:assert/strict'
import { it } from 'node:test'
import type { Worker } from 'node:worker_threads'
import { DenyList } from '../../src/deny/deny-list.ts'
import { randomBlock, streamOf } from '../blocks.ts'
import { embeddedNode } from '../embedded/embedded-node.ts'

it('a restarted thread has the list of denied content before its first call', async (t) => {
  const started = Promise.withResolvers<Worker>()
  process.once('worker', started.resolve)
  const { connector, remove } = await embeddedNode()
  t.after(remove)
  const erased = randomBlock()
  connector.embedded!.setDenyList!(DenyList.of([{ cid: erased.cid, erasedIndex: 1 }]))
  await (await started.promise).terminate()
  await t.waitFor(() => connector.id(), { timeout: 30_000 })
  await assert.rejects(connector.putBlocks(streamOf([erased])), { code: 'denied' })
  await connector.putBlocks(streamOf([randomBlock()]))
})
