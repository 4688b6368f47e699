/**
 * Shows that leaving states out does not change the result of the search. Within small bounds, a plain search and a reduced one find the same states
 * of the nodes and the same violations. Where the states can be counted by hand, the search counts the same number.
 */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { decodeConfig } from '../../../raft/src/core/members.ts'
import { payloadOf } from '../../../raft/src/core/record.ts'
import { type Entry, EntryKind, type NodeId } from '../../../raft/src/core/types.ts'
import type { Mutation } from '../../src/raft/bugs/mutations.ts'
import type { NodeState } from './nodes.ts'
import { type Bounds, permutations, type SearchInit, search } from './search.ts'

const none: Bounds = { maxTerm: 1, campaigns: 1, proposals: 0, changes: 0, crashes: 0, heartbeats: 0 }

/** The part of a group's state that matters for safety, without regard to the names of the nodes: roles, logs and disks. */
function project(group: readonly NodeState[]): string {
  const texts = permutations(group.length).map((renaming) => {
    const name = (id: NodeId | undefined): string => (id === undefined ? '-' : `n${renaming[Number(id.slice(1))]}`)
    const label = (entry: Entry): string => `${entry.index}/${entry.term} ${meaning(entry, name)}`
    const nodes: string[] = []
    for (const { slot, role, term, leader, commitIndex, log, disk, peers } of group) {
      const { hardState, entries } = disk
      const matches = [...peers].map(([id, { matchIndex }]) => `${name(id)}:${matchIndex}`).sort()
      nodes[renaming[slot] as number] =
        `${role} ${term} ${name(leader)} ${commitIndex} ${log.map(label)} ${matches} ` +
        `disk ${hardState.term} ${name(hardState.votedFor)} ${entries.map(label)}`
    }
    return nodes.join('|')
  })
  return texts.sort()[0] as string
}

function meaning(entry: Entry, name: (id: NodeId) => string): string {
  const payload = payloadOf(entry)
  if (entry.kind === EntryKind.noop) return ''
  if (entry.kind === EntryKind.command) return name(`n${payload[0]}`)
  return `${decodeConfig(payload)?.voters.map(name).sort()}`
}

function explore(voters: number, bounds: Bounds, plain?: 'once' | 'often') {
  const projected = new Set<string>()
  const groups = new Set<string>()
  const onState = (group: readonly NodeState[]): void => {
    const key = group.map(({ id }) => id).join()
    if (groups.has(key)) return
    groups.add(key)
    projected.add(project(group))
  }
  const init: SearchInit = { voters, bounds, depth: 100, onState }
  const { states, exhausted } = search(plain === undefined ? init : { ...init, plain })
  assert(exhausted, `it ended with ${states} states`)
  return { projected, states }
}

describe('a search that leaves states out', () => {
  const cases: readonly (readonly [number, Partial<Bounds>])[] = [
    [3, { campaigns: 3 }],
    [3, { crashes: 1 }],
    [3, { proposals: 1 }],
    [3, { heartbeats: 1 }],
    [3, { proposals: 1, crashes: 1 }],
    [2, { maxTerm: 2, campaigns: 3 }],
    [2, { maxTerm: 3, campaigns: 3 }],
    [2, { maxTerm: 2, campaigns: 2, crashes: 1 }],
    [2, { maxTerm: 2, campaigns: 2, proposals: 1 }],
    [2, { maxTerm: 2, campaigns: 2, changes: 1 }]
  ]
  for (const [voters, more] of cases) {
    it(`finds the same states of ${voters} nodes as a plain search: ${JSON.stringify(more)}`, (t) => {
      const bounds = { ...none, ...more }
      const reduced = explore(voters, bounds)
      const once = explore(voters, bounds, 'once')
      const often = explore(voters, bounds, 'often')
      t.diagnostic(
        `${reduced.states} states, plain ${once.states} and ${often.states}; ${reduced.projected.size} as to what is safe`
      )
      assert.deepEqual([...reduced.projected].sort(), [...often.projected].sort())
      // Every state that can be reached with each message arriving once can also be reached with repeated messages.
      assert(once.projected.isSubsetOf(reduced.projected))
      assert(reduced.states < once.states && reduced.states < often.states)
    })
  }

  it('misses no state of two terms of 3 nodes, if each message arrives at most once', (t) => {
    const bounds = { ...none, maxTerm: 2, campaigns: 2 }
    const reduced = explore(3, bounds)
    const once = explore(3, bounds, 'once')
    t.diagnostic(
      `${reduced.states} states, plain ${once.states}; ${reduced.projected.size} and ${once.projected.size} as to what is safe`
    )
    assert(once.projected.isSubsetOf(reduced.projected))
  })

  const bugs: readonly (readonly [Mutation, string, Partial<Bounds>])[] = [
    ['vote-not-persisted', 'single-vote', { campaigns: 2, crashes: 1 }],
    ['vote-erased-on-step-down', 'single-vote', { campaigns: 2 }],
    ['refusal-counted-as-vote', 'election-safety', { campaigns: 2 }],
    ['own-match-at-append', 'committed', {}],
    ['ack-before-durable', 'committed', {}],
    ['truncate-on-overlap', 'committed', { proposals: 1 }]
  ]
  for (const [mutation, judge, more] of bugs) {
    it(`finds the same violation as a plain search: ${mutation}`, () => {
      for (const plain of [undefined, 'often'] as const) {
        const init = {
          voters: 3,
          bounds: { ...none, ...more },
          depth: 100,
          mutations: new Set([mutation]),
          consequencesOnly: true
        }
        const { violation } = search(plain === undefined ? init : { ...init, plain })
        assert.equal(violation?.judge, judge)
      }
    })
  }
})

describe('a search whose states can be counted by hand', () => {
  const count = (voters: number, more: Partial<Bounds>) => {
    const { states, exhausted, violation } = search({ voters, bounds: { ...none, ...more }, depth: 100 })
    assert.equal(violation, undefined)
    return { states, exhausted }
  }

  it('ends at once if no event is allowed', () => {
    assert.deepEqual(count(3, { campaigns: 0 }), { states: 1, exhausted: true })
  })

  it('takes a single node from follower to candidate to leader to a commit', () => {
    assert.deepEqual(count(1, {}), { states: 4, exhausted: true })
  })

  it('lets a single node propose both before and after its first entry is durable', () => {
    // The four states above, and then: both entries not durable, one of them, none.
    assert.deepEqual(count(1, { proposals: 1 }), { states: 4 + 3, exhausted: true })
  })

  it('crashes a single node in each state, with or without one more durable write', () => {
    // The four states above, and the same four after a crash at the start. A crash as a candidate: with and without its vote on disk. A crash as a
    // leader: with and without its first entry on disk. A crash after the commit: one more state.
    assert.deepEqual(count(1, { crashes: 1 }), { states: 4 + 4 + 2 + 2 + 1, exhausted: true })
  })

  it('reports that it is not complete if the depth or the number of states stopped it', () => {
    // There are two states: after a campaign, whichever nodes are involved, and with the vote on disk.
    const init = { voters: 3, bounds: none }
    const shallow = search({ ...init, depth: 2 })
    assert.deepEqual([shallow.states, shallow.depth, shallow.exhausted], [3, 2, false])
    const few = search({ ...init, depth: 100, maxStates: 10 })
    assert.deepEqual([few.states, few.exhausted], [10, false])
  })
})
