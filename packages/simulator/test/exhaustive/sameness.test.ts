/**
 * The search treats two states of a node as the same if they differ only in fields that do not matter. So each field of the core is either compared
 * by `nodes.ts`, or listed here as one that does not matter. If you add a field, decide which it is, and add it to one of the lists.
 */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { crc32 } from 'node:zlib'
import { defaultCoreOptions } from '../../../raft/src/core/options.ts'
import { createRaftCore, stateOf } from '../../../raft/src/core/raft.ts'

interface Fields {
  readonly lookedAt: readonly string[]
  /**
   * Fields that are equal in all states, or that have no effect in a search without snapshots, reads, levels and digests (`nodes.ts` explains why).
   */
  readonly indifferent: readonly string[]
}

const NODE: Fields = {
  lookedAt: [
    'halted',
    'health',
    'id',
    'leader',
    'leaderContactMs',
    'leading',
    'log',
    'role',
    'term',
    'transfer',
    'votedFor',
    'votes'
  ],
  indifferent: [
    'checksum',
    'digests',
    'earlyCampaigns',
    'electionDeadlineMs',
    'followerReads',
    'healthSinceMs',
    'installing',
    'lastTickMs',
    'minLevel',
    'nowMs',
    'options',
    'out',
    'pace',
    'peerLevels',
    'prng',
    'setback',
    'stallWaitEndMs',
    'supportedLevel',
    'toleratedPauses'
  ]
}

const LOG: Fields = {
  lookedAt: ['appliedIndex', 'applyingIndex', 'commitIndex', 'durableIndex', 'stagedIndex'],
  indifferent: ['levels']
}

const LEADING: Fields = {
  lookedAt: ['diskBehind', 'noopIndex', 'peers', 'quorumFloorMs'],
  indifferent: ['handOvers', 'readPosition', 'reads', 'roundPosition', 'settledFromMs', 'toleratedPauses']
}

const PROGRESS: Fields = {
  lookedAt: [
    'contactAtMs',
    'health',
    'id',
    'inflight',
    'knownSinceMs',
    'matchIndex',
    'nextIndex',
    'priority',
    'probeSent',
    'removalNoticeUntilMs',
    'sentAtMs',
    'sentCommitIndex',
    'state'
  ],
  indifferent: [
    'doubtedUntilMs',
    'failedSnapshots',
    'firstLossMs',
    'hasJustRefused',
    'losses',
    'lostLogRefusals',
    'mayHaveLost',
    'readPosition',
    'resentAtMs',
    'snapshot',
    'snapshotAtMs',
    'snapshotNotBeforeMs'
  ]
}

/** A leader and its state of one peer. */
function leader() {
  const config = { voters: ['a'], outgoing: [], learners: ['b'] }
  const core = createRaftCore({
    id: 'a',
    options: defaultCoreOptions,
    checksum: crc32,
    seed: 1,
    hardState: { term: 0, votedFor: undefined },
    base: { index: 0, term: 0, chain: 0, config },
    entries: [],
    appliedIndex: 0
  })
  core.step({ type: 'tick' }, 0, [])
  core.step({ type: 'persisted', seq: 1 }, 0, [])
  return stateOf(core)
}

describe('the comparison of two states of a node', () => {
  const state = leader()
  const peer = state.leading?.peers.get('b')
  assert.ok(state.leading !== undefined && peer !== undefined)
  const cases: readonly (readonly [string, object, Fields])[] = [
    ['a node', state, NODE],
    ['a log', state.log, LOG],
    ['a leader', state.leading, LEADING],
    ['a peer of a leader', peer, PROGRESS]
  ]
  for (const [name, object, { lookedAt, indifferent }] of cases) {
    it(`covers every field of ${name}`, () => {
      // Private fields are not visible here. Their content shows in the effects, which the search keeps.
      assert.deepEqual(Object.keys(object).sort(), [...lookedAt, ...indifferent].sort())
    })
  }
})
