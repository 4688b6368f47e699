/** Tests with random DAGs that garbage collection never deletes a pinned block, even with concurrent changes and after `kill -9`. */

import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { rm } from 'node:fs/promises'
import { createInterface } from 'node:readline'
import { describe, it } from 'node:test'
import { parseCid } from '../../../src/dag/cids.ts'
import type { EmbeddedNode } from '../../../src/embedded/node.ts'
import { collect } from '../../blocks.ts'
import { temporaryFolder } from '../embedded-node.ts'
import { churn, forest, type Root, startNode } from './churn.ts'

const never = new AbortController().signal

async function assertComplete(ipfs: EmbeddedNode, { cid, blocks }: Root): Promise<void> {
  assert.equal(ipfs.pins.get(parseCid(cid)), 'recursive', `${cid} is not pinned`)
  for (const block of blocks) {
    const bytes = await ipfs.loader.getBlock(block.cid, false, AbortSignal.timeout(2000))
    assert.deepEqual(Buffer.from(bytes), Buffer.from(block.bytes))
  }
}

describe('garbage collection', { timeout: 300_000 }, () => {
  it('deletes no block of a pin while DAGs that share blocks are pinned and unpinned', async () => {
    const folder = await temporaryFolder()
    const ipfs = await startNode(folder)
    try {
      for (const seed of [1, 2, 3, 4, 5]) {
        const roots = forest(seed)
        const enough = new AbortController()
        let collections = 0
        let removed = 0
        await churn(ipfs, roots, seed, enough.signal, (event, text) => {
          if (event !== 'collected') return
          removed += Number(text)
          if (++collections >= 10 && removed > 0) enough.abort()
        })
        for (const root of roots) {
          if (ipfs.pins.get(parseCid(root.cid)) !== undefined) await assertComplete(ipfs, root)
        }
      }
    } finally {
      await ipfs.stop()
      await rm(folder, { recursive: true, force: true })
    }
  })

  it('keeps every block of every acknowledged pin after kill -9, before and after the next collection', async () => {
    const folder = await temporaryFolder()
    const roots = new Map(forest(1).map((root) => [root.cid, root]))
    const pinned = new Set<string>()
    try {
      for (let round = 1; round <= 4; round++) {
        const script = new URL('./churn.ts', import.meta.url).pathname
        const child = spawn(process.execPath, ['--conditions=quorate-source', script, folder, `${round}`], {
          stdio: ['ignore', 'pipe', 'inherit']
        })
        let events = 0
        for await (const line of createInterface(child.stdout)) {
          const [event, cid] = line.split(' ') as [string, string]
          if (event === 'pinned') pinned.add(cid)
          if (event === 'unpinning') pinned.delete(cid)
          if (++events === 60 * round) child.kill('SIGKILL')
        }
        if (child.exitCode === null && child.signalCode === null) await once(child, 'exit')
        assert.equal(child.signalCode, 'SIGKILL')
        const ipfs = await startNode(folder)
        try {
          for (const cid of pinned) await assertComplete(ipfs, roots.get(cid)!)
          // From here on, this includes pins that were written but not printed before the kill.
          for await (const { cid } of ipfs.pinner.list()) pinned.add(cid)
          await collect(ipfs.collector.collect(never))
          for (const cid of pinned) await assertComplete(ipfs, roots.get(cid)!)
        } finally {
          await ipfs.stop()
        }
      }
      assert.ok(pinned.size > 0)
    } finally {
      await rm(folder, { recursive: true, force: true })
    }
  })
})
