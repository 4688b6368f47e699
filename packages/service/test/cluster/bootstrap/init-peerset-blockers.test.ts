/** What the answers of other peers mean to one that is about to start a cluster. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { type Answer, findBlocker, judge, type Verdict } from '../../../src/cluster/bootstrap/init-peerset-blockers.ts'
import { clusterIdOfPeerset } from '../../../src/node/data-folder/group-file.ts'

const ours = clusterIdOfPeerset(['b', 'c', 'me'])
const stranger = { clusterId: 'x', confirmed: true, member: false, tookPart: false, names: [], peers: [] }
const cluster = (more: object = {}): Answer => ({ type: 'cluster', ...stranger, ...more })
const starting = (...voters: string[]): Answer => ({ type: 'starting', voters })

describe('the answer of a peer to one that is about to start a cluster', () => {
  const running = { type: 'running', clusterId: 'x', counted: false, voters: [] }
  const rows: [fact: string, answer: Answer, verdict: object, hasData?: boolean][] = [
    ['agrees when it is starting with the same list, in whatever order', starting('me', 'c', 'b'), { type: 'agrees' }],
    ['differs when its list does', starting('b'), { type: 'differs', started: false, voters: ['b'] }],
    [
      'agrees when it has formed the same cluster just now',
      cluster({ clusterId: ours, member: true }),
      { type: 'agrees' }
    ],
    [
      'agrees when it is a client of the cluster of the same list',
      cluster({
        clusterId: ours,
        confirmed: false,
        peers: ['b', 'c', 'me'].map((id) => ({ id, peername: '', addresses: [] }))
      }),
      { type: 'agrees' }
    ],
    ['is a refusal when it has another cluster, which runs', cluster(), running],
    [
      'also when that counts this peer in, which never took part',
      cluster({ member: true }),
      { ...running, counted: true }
    ],
    [
      'is a refusal when this peer was removed from the cluster of the same list',
      cluster({ clusterId: ours }),
      { ...running, clusterId: ours }
    ],
    [
      'differs when it has a cluster of others, which has no leader now',
      cluster({ confirmed: false, peers: [{ id: 'b', peername: '', addresses: [] }] }),
      { type: 'differs', started: true, voters: ['b'] }
    ],
    [
      'makes the peer return when it took part and has no data of that',
      cluster({ clusterId: ours, member: true, tookPart: true }),
      { type: 'returns', clusterId: ours }
    ],
    [
      'also when nobody leads there: there may be no majority without this peer',
      cluster({ member: true, tookPart: true, confirmed: false }),
      { type: 'returns', clusterId: 'x' }
    ],
    [
      'agrees when this peer took part, and has its data',
      cluster({ clusterId: ours, member: true, tookPart: true }),
      { type: 'agrees' },
      true
    ]
  ]
  for (const [fact, answer, verdict, hasData = false] of rows) {
    it(fact, () => assert.deepEqual(judge(answer, { voters: ['b', 'c', 'me'], hasData }), verdict))
  }
})

describe('a new cluster of a, b and c, seen by a', () => {
  const agrees: Verdict = { type: 'agrees' }
  const differs = (...voters: string[]): Verdict => ({ type: 'differs', started: false, voters })
  const rows: [fact: string, verdicts: Record<string, Verdict>, blocker: string | undefined][] = [
    ['may start while nobody objects', { b: agrees }, undefined],
    ['may start when init_peerset was forgotten on c', { b: agrees, c: differs('c') }, undefined],
    ['may start when c has a list that needs b', { b: agrees, c: differs('b', 'c') }, undefined],
    ['waits for b when c differs', { c: differs('c') }, undefined],
    ['may not start when c could form another with d and e', { b: agrees, c: differs('c', 'd', 'e') }, 'c'],
    ['may not start when both others differ', { b: differs('b'), c: differs('c') }, 'b'],
    [
      'may not start when c began one of its own, which has no leader yet',
      { b: agrees, c: { type: 'differs', started: true, voters: ['c'] } },
      'c'
    ]
  ]
  for (const [fact, verdicts, blocker] of rows) {
    it(fact, () => {
      const agreeing = new Set(['a', ...Object.keys(verdicts).filter((peer) => verdicts[peer]?.type === 'agrees')])
      assert.equal(findBlocker(new Map(Object.entries(verdicts)), ['a', 'b', 'c'], agreeing)?.peer, blocker)
    })
  }

  it('never exists beside another: of two lists, at most one can start, whoever has which', () => {
    const peers = ['a', 'b', 'c', 'd', 'e']
    const lists = Array.from({ length: 31 }, (_, at) => peers.filter((_id, bit) => ((at + 1) >> bit) & 1))
    for (const one of lists) {
      for (const other of lists) {
        if (one.join() === other.join()) continue
        for (let mask = 0; mask < 32; mask++) {
          const isOfOne = (id: string): boolean => ((mask >> peers.indexOf(id)) & 1) === 1
          // Each peer is in its own list.
          const holders = peers.filter((id) => (isOfOne(id) ? one : other).includes(id))
          const starts = (list: readonly string[], side: boolean): boolean => {
            const agreeing = holders.filter((id) => isOfOne(id) === side)
            const theirs = side ? other : one
            const verdicts = new Map<string, Verdict>(
              holders.map((id) => [id, isOfOne(id) === side ? { type: 'agrees' } : differs(...theirs)])
            )
            return (
              list.length > 1 &&
              agreeing.length > list.length / 2 &&
              findBlocker(verdicts, list, new Set(agreeing)) === undefined
            )
          }
          assert.ok(!(starts(one, true) && starts(other, false)), `${one.join()} and ${other.join()}, ${mask}`)
        }
      }
    }
  })
})
