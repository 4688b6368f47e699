/** Read index requests and their answers when they are late, or the follower restarts in between. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { crc32 } from 'node:zlib'
import { defaultCoreOptions } from '../../src/core/options.ts'
import { createRaftCore } from '../../src/core/raft.ts'
import type { Effect, Input } from '../../src/core/types.ts'

const at = { prevIndex: 0, prevTerm: 0, prevChain: 0, commitIndex: 0, readPosition: 0 }
const heartbeat: Input = {
  type: 'receive',
  from: 'a',
  message: { type: 'append-entries-request', term: 1, entries: [], ...at }
}

/** A follower of `a` in term 1 that has just requested a read index. Returns the number of its request, and its inputs. */
function followerThatAsks(seed: number): { id: number; step: (input: Input, nowMs?: number) => Effect[] } {
  const core = createRaftCore({
    id: 'b',
    options: defaultCoreOptions,
    checksum: crc32,
    seed,
    hardState: { term: 1, votedFor: 'a' },
    base: { index: 0, term: 0, chain: 0, config: { voters: ['a', 'b', 'c'], outgoing: [], learners: [] } },
    entries: [],
    appliedIndex: 0
  })
  const step = (input: Input, nowMs = 1): Effect[] => {
    const out: Effect[] = []
    core.step(input, nowMs, out)
    return out
  }
  step(heartbeat)
  const asked = step({ type: 'read', ticket: 1 }).find(
    (effect) => effect.type === 'send' && effect.message.type === 'read-index-request'
  )
  assert(asked?.type === 'send' && asked.message.type === 'read-index-request')
  return { id: asked.message.id, step }
}

it('does not use the answer to a request of an earlier start', () => {
  const before = followerThatAsks(1)
  const now = followerThatAsks(7)
  const answer = (id: number): Input => ({
    type: 'receive',
    from: 'a',
    message: { type: 'read-index-response', term: 1, id, index: 7 }
  })
  assert.deepEqual(now.step(answer(before.id)), [])
  assert.deepEqual(now.step(answer(now.id)), [{ type: 'read-ready', ticket: 1, index: 7 }])
})

it('uses a late answer, but only for the reads that began before its request', () => {
  const { id, step } = followerThatAsks(1)
  const answer = (to: number): Input => ({
    type: 'receive',
    from: 'a',
    message: { type: 'read-index-response', term: 1, id: to, index: 7 }
  })
  for (let nowMs = 75; nowMs <= 6000; nowMs += 75) {
    step(heartbeat, nowMs)
    if (nowMs === 3000) step({ type: 'read', ticket: 2 }, nowMs)
    assert.ok(step({ type: 'tick' }, nowMs).every(({ type }) => type === 'send'))
  }
  assert.deepEqual(step(answer(id), 6000), [{ type: 'read-ready', ticket: 1, index: 7 }])
  assert.deepEqual(step(answer(id), 6000), [])
  assert.deepEqual(step(answer(id + 1), 6000), [{ type: 'read-ready', ticket: 2, index: 7 }])
})
