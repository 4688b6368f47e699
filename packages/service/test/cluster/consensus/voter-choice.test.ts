/** Tests when a server gets or loses its vote. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { PeerStatus } from '@quorate/raft'
import { VoterChoice } from '../../../src/cluster/consensus/voter-choice.ts'

const peer = (id: string, lastContactAgoMs = 5): PeerStatus => ({
  id,
  voter: false,
  state: 'replicate',
  matchIndex: 10,
  nextIndex: 11,
  inflightMessages: 0,
  inflightBytes: 0,
  lastContactAgoMs,
  health: 'good',
  priority: 0,
  supportedLevel: undefined
})
const group = (voters: string[], learners: string[], peers: PeerStatus[]) => ({
  role: 'leader' as const,
  config: { voters, learners, outgoing: [] },
  peers,
  lastIndex: 10
})
const silent = (id: string) => peer(id, Number.POSITIVE_INFINITY)

describe('a learner that has caught up', () => {
  it('gets a vote at once while one failure would stop the writes', () => {
    const status = group(['a', 'b'], ['c'], [peer('b'), peer('c')])
    assert.deepEqual(new VoterChoice().next(status, 0), { type: 'promote', learner: 'c' })
  })

  it('gets it later when it is stable for five seconds, and not before', () => {
    const choice = new VoterChoice()
    const stable = group(['a', 'b', 'c'], ['d'], [peer('b'), peer('c'), peer('d')])
    assert.equal(choice.next(stable, 0), undefined)
    assert.equal(choice.next(stable, 4_999), undefined)
    assert.equal(choice.next(group(['a', 'b', 'c'], ['d'], [peer('b'), peer('c'), silent('d')]), 5_000), undefined)
    assert.equal(choice.next(stable, 6_000), undefined)
    assert.deepEqual(choice.next(stable, 11_000), { type: 'promote', learner: 'd' })
  })
})

describe('a voter that has been silent for a minute', () => {
  const after = (status: Parameters<VoterChoice['next']>[0], ms: number) => {
    const choice = new VoterChoice()
    choice.next(status, 0)
    return choice.next(status, ms)
  }

  it('loses its vote when another server has taken its place', () => {
    const status = group(['a', 'b', 'c', 'd'], [], [peer('b'), silent('c'), peer('d')])
    assert.equal(after(status, 59_999), undefined)
    assert.deepEqual(after(status, 60_000), { type: 'demote', voter: 'c' })
  })

  it('keeps it while that would let no more servers fail, or while there is no majority without it', () => {
    assert.equal(after(group(['a', 'b', 'c'], [], [peer('b'), silent('c')]), 99_000), undefined)
    assert.equal(after(group(['a', 'b', 'c', 'd'], [], [peer('b'), silent('c'), silent('d')]), 99_000), undefined)
    const five = group(['a', 'b', 'c', 'd', 'e'], [], [peer('b'), silent('c'), peer('d'), peer('e')])
    assert.equal(after(five, 99_000), undefined)
  })
})
