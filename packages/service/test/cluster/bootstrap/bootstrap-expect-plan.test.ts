/** Every case of what a server without a cluster may know, and what it does next. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { clientWaitsFor, nextStep } from '../../../src/cluster/bootstrap/bootstrap-expect-plan.ts'
import type { KnownServer } from '../../../src/cluster/members/server-tags.ts'

const server = (id: string, change: Partial<KnownServer> = {}): KnownServer => ({
  id,
  name: `node-${id}`,
  expect: 3,
  clusterId: undefined,
  isFormer: false,
  ...change
})
const none = { expect: 0 }

describe('a server without a cluster', () => {
  const rows: [fact: string, self: KnownServer, others: KnownServer[], step: object | RegExp][] = [
    [
      'joins a cluster that it knows',
      server('a'),
      [server('b', { clusterId: 'x' }), server('c')],
      { type: 'join', through: ['b'] }
    ],
    [
      'forms one with the expected number of servers',
      server('b'),
      [server('c'), server('a')],
      { type: 'form', voters: ['a', 'b', 'c'] }
    ],
    [
      'agrees with the others on the first ones',
      server('d'),
      [server('c'), server('a'), server('b')],
      { type: 'form', voters: ['a', 'b', 'c'] }
    ],
    [
      'counts servers without a number',
      server('a'),
      [server('b', none), server('c', none)],
      { type: 'form', voters: ['a', 'b', 'c'] }
    ],
    [
      'is counted without a number',
      server('a', none),
      [server('b'), server('c', none)],
      { type: 'form', voters: ['a', 'b', 'c'] }
    ],
    [
      'says how many are missing',
      server('a'),
      [server('b')],
      /waiting for 1 more server: have 2 of 3 \(node-a, node-b\)/
    ],
    [
      'says who has another number',
      server('a'),
      [server('b'), server('c', { expect: 2 })],
      /is 3 on node-a and 2 on node-c/
    ],
    [
      'does not count a server that lost its data',
      server('a'),
      [server('b'), server('c', { isFormer: true })],
      /have 2 of 3/
    ],
    [
      'forms none after it lost its data',
      server('a', { isFormer: true }),
      [server('b'), server('c')],
      /has lost its data/
    ],
    [
      'says that it has left, and how to join again',
      { ...server('a', { isFormer: true }), hasLeft: true } as KnownServer,
      [],
      /has left its cluster.*quorate-ctl join/
    ],
    ['forms none without a number', server('a', none), [server('b', none)], /node-b has no cluster either/],
    ['forms none alone', server('a', none), [], /no other server is known/]
  ]
  for (const [fact, self, others, expected] of rows) {
    it(fact, () => {
      const step = nextStep(self, others)
      if (expected instanceof RegExp) assert.match(step.type === 'wait' ? step.reason : '', expected)
      else assert.deepEqual(step, expected)
    })
  }
})

describe('a client without a cluster', () => {
  const rows: [fact: string, servers: KnownServer[], reason: RegExp][] = [
    ['is told to join if it knows no server', [], /knows no server .* quorate-ctl join/],
    [
      'names the servers that are missing',
      [server('b'), server('a')],
      /joined node-a, node-b, .*1 more server: have 2 of 3/
    ],
    ['names different numbers', [server('a'), server('b', { expect: 5 })], /is 3 on node-a and 5 on node-b/],
    [
      'says that no server begins',
      [server('a', none)],
      /joined node-a, which has no cluster yet. Start one server with/
    ],
    ['says that the servers are complete', [server('a'), server('b'), server('c')], /they are forming one/],
    ['points to a server that has lost its data', [server('a', { isFormer: true })], /quorate-ctl info on node-a/]
  ]
  for (const [fact, servers, reason] of rows) it(fact, () => assert.match(clientWaitsFor(servers), reason))
})
