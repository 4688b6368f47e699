/** Kills a node with SIGKILL in the middle of a wipe. */

import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { it } from 'node:test'
import { parseCid } from '../../../src/dag/cids.ts'
import type { EmbeddedNode } from '../../../src/embedded/node.ts'
import { collect, node, randomBlock } from '../../blocks.ts'
import { temporaryFolder } from '../embedded-node.ts'
import { startNode } from './churn.ts'
import { stopAfter } from './test-store.ts'
import { never, onDisk, store, wipe } from './wiping.ts'

const KILLS = [
  ['after write', 1, 'has deleted the locations'],
  ['after append', 1, 'has copied blocks that have no new locations yet'],
  ['before unlinkSync', 1, 'is about to delete the first pack'],
  ['after unlinkSync', 1, 'has deleted one of two packs'],
  ['after unlinkSync', 2, 'has deleted the last pack']
] as const

for (const [moment, count, what] of KILLS) {
  it(`loses no other block to kill -9 when a wipe ${what}, and a repetition completes it`, async (t) => {
    const folder = await temporaryFolder()
    t.after(() => rm(folder, { recursive: true, force: true }))
    const withNode = async (work: (ipfs: EmbeddedNode) => Promise<unknown>): Promise<void> => {
      const ipfs = await startNode(folder)
      await stopAfter(ipfs, work(ipfs))
    }
    const [secret, pinned, loose] = [0, 1, 2].map(() => [randomBlock(), randomBlock()])
    const root = node(pinned!)
    const others = [...pinned!, ...loose!, root]
    await withNode((ipfs) => store(ipfs, [pinned![0]!, secret![0]!, loose![0]!]))
    await withNode(async (ipfs) => {
      await store(ipfs, [pinned![1]!, secret![1]!, loose![1]!, root])
      await ipfs.pinner.pin(root.cid, { mode: 'recursive' }, never, () => undefined)
    })

    const args = [join(import.meta.dirname, 'wiping.ts'), folder, moment, `${count}`, ...secret!.map(({ cid }) => cid)]
    const child = spawn(process.execPath, ['--conditions=quorate-source', ...args], { stdio: 'inherit' })
    await once(child, 'close')
    assert.equal(child.signalCode, 'SIGKILL')

    const check = async (ipfs: EmbeddedNode): Promise<void> => {
      for (const { cid, bytes } of others)
        assert.equal(Buffer.compare(await ipfs.loader.getBlock(cid, true, never), bytes), 0)
      assert.equal((await collect(ipfs.blocks.multihashes())).length, others.length)
      assert.deepEqual(await onDisk(folder, secret!), [false, false])
    }
    await withNode(async (ipfs) => {
      assert.equal(ipfs.pins.get(parseCid(root.cid)), 'recursive')
      assert.deepEqual((await wipe(ipfs, secret!)).kept, [])
      await check(ipfs)
    })
    await rm(join(folder, 'index'), { recursive: true })
    // A wipe of nothing waits for the new index.
    await withNode((ipfs) => wipe(ipfs, []).then(() => check(ipfs)))
  })
}
