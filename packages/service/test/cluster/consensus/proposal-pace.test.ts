/** When the leader lets commands wait for each other, on a simulated clock. */

import assert from 'node:assert/strict'
import { describe, it, type TestContext } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { ProposalPace } from '../../../src/cluster/consensus/proposal-pace.ts'

/** Returns a pace that has seen one commit of `firstMs`, and then many of `laterMs`. */
async function setUp(t: TestContext, firstMs: number, laterMs: number) {
  let nowMs = 0
  const pace = new ProposalPace(() => nowMs)
  for (const ms of [firstMs, ...Array(50).fill(laterMs)]) await pace.run(100, async () => (nowMs += ms))
  t.mock.timers.enable({ apis: ['setTimeout'] })
  const proposed: string[] = []
  const propose = (name: string, bytes = 100) => void pace.run(bytes, () => new Promise(() => proposed.push(name)))
  return { proposed, propose }
}

describe('the pace of proposals', () => {
  it('gathers concurrent commands for at most 30 ms if commits have slowed down', async (t) => {
    const { proposed, propose } = await setUp(t, 2, 500)
    for (const name of 'abc') propose(name)
    t.mock.timers.tick(29)
    await nextTurn()
    assert.deepEqual(proposed, ['a'], 'a single caller does not wait')
    propose('d')
    t.mock.timers.tick(1)
    await nextTurn()
    assert.deepEqual(proposed, [...'abcd'])
  })

  it('delays nothing on a link that is always slow', async (t) => {
    const { proposed, propose } = await setUp(t, 80, 81)
    for (const name of 'abc') propose(name)
    assert.deepEqual(proposed, [...'abc'])
  })

  it('lets a large command take the waiting ones along, in their order', async (t) => {
    const { proposed, propose } = await setUp(t, 2, 500)
    for (const name of 'abc') propose(name)
    propose('large', 10_000)
    await nextTurn()
    assert.deepEqual(proposed, [...'abc', 'large'])
  })
})
