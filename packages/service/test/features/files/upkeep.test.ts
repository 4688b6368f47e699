/** Which trees the worker `trees` takes up, and when. `queue.test.ts` checks the expiry itself. */

import assert from 'node:assert/strict'
import { it, type TestContext } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { threadTurns } from '@quorate/base'
import { Upkeep } from '../../../src/features/files/upkeep.ts'
import { MemoryFolders, pastOf } from './memory-folders.ts'

function start(t: TestContext, trees: Record<string, object>) {
  t.mock.timers.enable({ apis: ['setTimeout'] })
  // On a busy machine, reading a folder would otherwise yield, and take more turns than `pass` allows.
  t.mock.method(threadTurns, 'next', async () => undefined)
  const folders = new MemoryFolders()
  const current = {
    outer: folders.add({
      removed: pastOf([
        [5, '/a', 1, 'x'],
        [6, '/a', 2, 'y']
      ])
    })
  }
  const world = { isLeader: true, tidied: [] as string[], sent: [] as unknown[], answer: Promise.withResolvers<void>() }
  const upkeep = new Upkeep({
    trees: () => new Map(Object.entries(trees).map(([id, tree]) => [id, { id, current, ...tree } as never])),
    isLeader: () => world.isLeader,
    queue: { tidy: (tree) => void world.tidied.push(tree) },
    space: { excessOf: async () => 0 },
    connector: folders.connector,
    commonTime: async () => 5,
    send(tree, change) {
      world.sent.push([tree, change])
      return world.answer.promise
    }
  })
  upkeep.start()
  t.after(() => {
    world.answer.resolve()
    return upkeep.stop()
  })
  /** @returns the number of changes so far */
  async function pass(seconds: number): Promise<number> {
    await turn()
    for (let second = 0; second < seconds; second++) {
      t.mock.timers.tick(1000)
      await turn()
    }
    return world.sent.length
  }
  return { world, upkeep, pass }
}

it('tidies staged trees and expires due ones, but only on the leader', async (t) => {
  const { world, upkeep, pass } = start(t, {
    staged: { staged: {} },
    due: { expiresAtMs: 5 },
    later: { expiresAtMs: 4e12 }
  })
  world.isLeader = false
  assert.deepEqual([await pass(2), world.tidied, upkeep.status().state], [0, [], 'standby'])
  world.isLeader = true
  await pass(1)
  assert.deepEqual([world.tidied, upkeep.status().state], [['staged'], 'idle'])
  assert.deepEqual(world.sent, [
    ['due', { removed: [{ op: 'rm', path: '/5', force: true }], isRewrite: true, isExpiry: true }]
  ])
})

it('sends one change of a tree at a time, and waits 30 seconds after a failure', async (t) => {
  const { world, upkeep, pass } = start(t, { due: { expiresAtMs: 5 } })
  assert.equal(await pass(3), 1)
  world.answer.reject(new Error('no quorum'))
  world.answer = Promise.withResolvers()
  assert.deepEqual([await pass(29), upkeep.status().lastError?.message], [1, 'no quorum'])
  assert.equal(await pass(2), 2)
  world.answer.resolve()
  assert.equal(await pass(1), 3)
})
