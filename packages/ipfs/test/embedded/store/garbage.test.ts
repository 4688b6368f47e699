/** When garbage collection runs, and how uploads wait for it. */

import assert from 'node:assert/strict'
import { rm } from 'node:fs/promises'
import { describe, it } from 'node:test'
import { Garbage } from '../../../src/embedded/store/garbage.ts'
import { collect, randomBlock, streamOf } from '../../blocks.ts'
import { temporaryFolder } from '../embedded-node.ts'
import { startNode } from './churn.ts'

const never = new AbortController().signal

describe('garbage collection', { timeout: 300_000 }, () => {
  it('lets an upload wait only until there is room for it', async (t) => {
    const folder = await temporaryFolder()
    const ipfs = await startNode(folder, 1_000_000)
    const mayEnd = Promise.withResolvers<void>()
    t.after(async () => {
      mayEnd.resolve()
      await ipfs.stop()
      await rm(folder, { recursive: true })
    })
    const original = Garbage.prototype.collect
    t.mock.method(Garbage.prototype, 'collect', async function* (this: Garbage, signal: AbortSignal) {
      yield* original.call(this, signal)
      await mayEnd.promise
    })
    await ipfs.uploads.put(streamOf([randomBlock(800_000)]), 1, never)
    ipfs.uploads.end(1)
    await ipfs.uploads.put(streamOf([randomBlock(500_000)]), 2, never)
    assert.ok(ipfs.writer.repoStat().repoSizeBytes < 600_000)
  })

  it('deletes a block whose pin was aborted', async () => {
    const folder = await temporaryFolder()
    const ipfs = await startNode(folder)
    try {
      const block = randomBlock()
      await ipfs.uploads.put(streamOf([block]), 1, never)
      const caller = new AbortController()
      const pinning = ipfs.pinner.pin(block.cid, { mode: 'recursive' }, caller.signal, () => undefined)
      caller.abort()
      await assert.rejects(pinning, { name: 'AbortError' })
      ipfs.uploads.end(1)
      assert.deepEqual(await collect(ipfs.collector.collect(never)), [{ cid: block.cid }])
    } finally {
      await ipfs.stop()
      await rm(folder, { recursive: true, force: true })
    }
  })

  it('does not run for each upload to a nearly full node, but always before one is refused', async (t) => {
    const folder = await temporaryFolder()
    const ipfs = await startNode(folder, 1_000_000)
    const collections = t.mock.method(Garbage.prototype, 'collect').mock
    const add = async (bytes: number): Promise<string> => {
      const block = randomBlock(bytes)
      await ipfs.uploads.put(streamOf([block]), 1, never)
      await ipfs.pinner.pin(block.cid, { mode: 'recursive' }, never, () => undefined)
      ipfs.uploads.end(1)
      return block.cid
    }
    try {
      const large = await add(995_000)
      for (let count = 0; count < 20; count++) await add(100)
      assert.equal(collections.callCount(), 1)
      await ipfs.pinner.unpin(large)
      await add(3000)
      assert.ok(ipfs.writer.repoStat().repoSizeBytes < 10_000)
    } finally {
      await ipfs.stop()
      await rm(folder, { recursive: true, force: true })
    }
  })
})
