import assert from 'node:assert/strict'
import { it } from 'node:test'
import type { ClusterPeer } from '@quorate/ports'
import { ActivityHistory } from '../../../src/api/events/activity-history.ts'
import { examplePin, exampleRaftPeer, peerA } from '../rest/api-server.ts'

it('keeps one hour of samples, and asks the other servers only after a change', async () => {
  const commits = { count: 5, totalMs: 500 }
  let asked = 0
  async function* raft() {
    asked++
    yield { ...exampleRaftPeer, commits: { ...commits } }
  }
  const report = async () => ({ metrics: [{ peer: peerA, value: '700' }] })
  const history = new ActivityHistory({ peers: { raft }, health: { report } } as unknown as ClusterPeer)
  const { signal } = new AbortController()
  for (let at = 0; at < 200; at++) await history.sample(signal)
  assert.equal(asked, 1)
  assert.equal(history.samples().length, 120)
  assert.partialDeepStrictEqual(history.samples().at(-1), { pinsPerSecond: 0, commitLatencyMs: null, usedBytes: 700 })

  history.count({ type: 'pin', pin: examplePin })
  Object.assign(commits, { count: 7, totalMs: 506 })
  await history.sample(signal)
  assert.equal(history.samples().at(-1)!.commitLatencyMs, 3)
  assert.ok(history.samples().at(-1)!.pinsPerSecond > 0)
  await history.sample(signal)
  assert.equal(history.samples().at(-1)!.pinsPerSecond, 0)
  assert.equal(asked, 2)
})
