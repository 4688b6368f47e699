/** What the followers of a leader do when it has crashed or stepped down. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { crc32 } from 'node:zlib'
import type { Message } from '../../src/core/messages.ts'
import { defaultCoreOptions } from '../../src/core/options.ts'
import { createRaftCore } from '../../src/core/raft.ts'
import type { Effect, Input } from '../../src/core/types.ts'

const preVote: Message = { type: 'pre-vote-request', term: 2, lastIndex: 0, lastTerm: 0 }

/** A follower of `a` in term 1, at the time 0. */
function follower(id: string) {
  const core = createRaftCore({
    id,
    options: { ...defaultCoreOptions, leaderSilenceMs: 3000 },
    checksum: crc32,
    seed: 1,
    hardState: { term: 1, votedFor: 'a' },
    base: { index: 0, term: 0, chain: 0, config: { voters: ['a', 'b', 'c'], outgoing: [], learners: [] } },
    entries: [],
    appliedIndex: 0
  })
  let nowMs = 0
  const step = (input: Input, afterMs = 0): Message[] => {
    const out: Effect[] = []
    nowMs += afterMs
    core.step(input, nowMs, out)
    return out.flatMap((effect) => (effect.type === 'send' ? effect.message : []))
  }
  const receive = (from: string, message: Message) => step({ type: 'receive', from, message })
  const at = { prevIndex: 0, prevTerm: 0, prevChain: 0, commitIndex: 0, readPosition: 0 }
  receive('a', { type: 'append-entries-request', term: 1, entries: [], ...at })
  step({ type: 'tick' })
  return { step, receive, role: () => core.status(nowMs).role }
}

it('does not split the vote if both followers ask at the same moment', () => {
  const [b, c] = [follower('b'), follower('c')]
  for (const node of [b, c]) {
    node.step({ type: 'peer-down', peer: 'a' })
    assert.deepEqual(node.step({ type: 'tick' }, 60), [preVote, preVote])
  }
  const [[fromB], [fromC]] = [b.receive('c', preVote), c.receive('b', preVote)]
  b.receive('c', fromC!)
  c.receive('b', fromB!)
  assert.deepEqual([b.role(), c.role()], ['candidate', 'follower'])
})

it('does not wait for the whole silence if it pauses after the stream broke', () => {
  const b = follower('b')
  b.step({ type: 'peer-down', peer: 'a' })
  b.step({ type: 'tick' }, 300)
  for (let count = 0; count < 9; count++) b.step({ type: 'tick' }, 100)
  assert.equal(b.role(), 'pre-candidate')
})

it('campaigns ahead of a leader that has stepped down, but does not refuse it for ever', () => {
  const b = follower('b')
  const refusal = [{ type: 'pre-vote-response', term: 1, granted: false }]
  assert.deepEqual(b.receive('a', preVote), refusal)
  assert.deepEqual(b.step({ type: 'tick' }, 60), [preVote, preVote])
  assert.deepEqual(b.receive('a', preVote), refusal)
  b.step({ type: 'tick' }, 8000)
  assert.deepEqual(b.receive('a', preVote), [{ type: 'pre-vote-response', term: 2, granted: true }])
})

it('refuses a candidate that has given up although it had the vote', () => {
  const b = follower('b')
  b.step({ type: 'peer-down', peer: 'a' })
  b.receive('c', { type: 'vote-request', term: 2, lastIndex: 0, lastTerm: 0, transfer: false })
  b.step({ type: 'persisted', seq: 1 })
  assert.deepEqual(b.receive('c', { ...preVote, term: 3 }), [{ type: 'pre-vote-response', term: 2, granted: false }])
  assert.deepEqual(b.receive('a', { ...preVote, term: 3 }), [{ type: 'pre-vote-response', term: 3, granted: true }])
})
