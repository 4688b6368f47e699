/** How a round of the worker `replacements` removes superseded claims, and when the leader makes one. */

import assert from 'node:assert/strict'
import { describe, it, type TestContext } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import type { Pin } from '@quorate/client/api'
import type { Claim, PinsetChange } from '@quorate/ports'
import { Replacements, type ReplacementsComponents } from '../../../src/pins/placement/replacements.ts'
import { ChangeFeed } from '../../../src/state/pins/change-feed.ts'
import { silent } from '../../cluster/consensus/fakes.ts'
import { stream, testCid, testPin } from '../../state/fixtures.ts'

const NAMED = testCid(1)
const claim = (cid: string, claimant: Claim['claimant'], more: Partial<Pin> = {}): Claim => ({
  claimant,
  pin: testPin(1, { cid, ...more })
})
const replaced = claim('A', 'superseded:B')
const successor = claim('B', 'operators')

/**
 * Starts a leader with these claims. A name of the operators points to `NAMED`. Every pin has its copies, except `slow`
 * and the pins of the owner `slow`. `removed` has the CID of each removed claim and its minimum retention in hours.
 */
function start(t: TestContext, claims: Claim[]) {
  t.mock.timers.enable({ apis: ['setTimeout', 'Date'] })
  t.mock.method(performance, 'now', () => 0)
  const [removed, rounds] = [[] as string[], [] as number[]]
  const changes = new ChangeFeed(0)
  const claimsOf = t.mock.fn(async (cid: string) => ({ claims: claims.filter(({ pin }) => pin.cid === cid) }))
  const unpin = t.mock.fn(async (pin: Pin, { leastKeptMs }: { leastKeptMs: number }) => {
    claims = claims.filter((other) => other.pin !== pin)
    return removed.push(`${pin.cid} ${leastKeptMs / 3_600_000}`) > 0
  })
  const parts = {
    state: {
      supersededPages: () => rounds.push(Date.now()) && stream([[{ claims }]]),
      claims: claimsOf,
      names: () => new Map([['id', { label: 'www', published: { value: `/ipfs/${NAMED}` } }]])
    },
    consensus: { logUnpinUnchanged: unpin },
    shards: { prepare: async () => removed.push('prepare'), finish: async () => removed.push('finish') },
    follow: changes.follow.bind(changes),
    isLeader: t.mock.fn(() => true),
    hasCopies: async (cid: string, owner?: string) => cid !== 'slow' && owner !== 'slow',
    logger: silent
  }
  const worker = new Replacements(parts as unknown as ReplacementsComponents)
  t.after(() => worker.stop())
  /** Lets time pass. The first call starts the worker. */
  async function pass(ms: number): Promise<void> {
    if (rounds.length === 0) worker.start()
    for (let at = 0; at <= ms; at += 100)
      for (const step of [at === 0 ? 0 : 100, 0]) {
        t.mock.timers.tick(step)
        await nextTurn()
      }
  }
  return { worker, removed, rounds, changes, claimsOf, unpin, isLeader: parts.isLeader, pass }
}

describe('a round of replacements', () => {
  const cases: Record<string, [Claim[], removed: string[]]> = {
    'removes the oldest version of a chain first': [
      [claim('C', 'superseded:D'), replaced, claim('B', 'superseded:C'), claim('D', 'operators')],
      ['A 0', 'B 0', 'C 0']
    ],
    'waits for every successor of a version': [
      [
        replaced,
        claim('B', 'superseded:C'),
        claim('B', 'superseded:slow'),
        claim('C', 'operators'),
        claim('slow', 'operators')
      ],
      ['B 0']
    ],
    'prefers a complete successor to one that is gone': [
      [replaced, claim('B', 'superseded:gone'), claim('B', 'superseded:C'), claim('C', 'operators')],
      ['A 0', 'B 24', 'B 0']
    ],
    'does not look beyond a successor that is pinned again': [
      [replaced, successor, claim('B', 'superseded:slow'), claim('slow', 'operators')],
      ['A 0']
    ],
    'takes no claim of an owner or a tree for a successor': [
      [replaced, claim('B', 'owner:a'), claim('B', 'tree:')],
      ['A 24']
    ],
    'takes only a listed pin of the same owner for its successor': [
      [claim('A', 'owner:a/superseded:B'), successor, claim('B', 'owner:b'), claim('B', 'owner:a/trash')],
      ['A 24']
    ],
    "waits for the copies of the owner's pin": [[claim('A', 'owner:slow/superseded:B'), claim('B', 'owner:slow')], []],
    'retains nothing for a version that is pinned again': [[replaced, claim('A', 'operators')], ['A 0']],
    'retains a version of which only the root is pinned again': [
      [replaced, claim('A', 'operators', { mode: 'direct' })],
      ['A 24']
    ],
    'removes the claim on a named version that is pinned again': [
      [claim(NAMED, 'superseded:B'), claim(NAMED, 'operators'), successor],
      [`${NAMED} 0`]
    ],
    'releases the shards of a sharded version': [
      [claim('A', 'superseded:B', { type: 'meta-pin' }), successor],
      ['prepare', 'A 0', 'finish']
    ]
  }
  for (const [title, [claims, expected]] of Object.entries(cases))
    it(title, async (t) => {
      const { worker, removed, pass } = start(t, claims)
      await pass(0)
      assert.deepEqual(
        [removed.toSorted(), removed[0], worker.status().lastError],
        [expected.toSorted(), expected[0], undefined]
      )
    })

  it('reads a successor again before it takes it for gone', async (t) => {
    const { removed, claimsOf, pass } = start(t, [replaced, successor])
    claimsOf.mock.mockImplementationOnce(async () => ({ claims: [] }))
    await pass(0)
    assert.deepEqual(removed, ['A 0'])
  })

  for (const [how, result] of Object.entries({
    'has had no effect': async (): Promise<boolean> => false,
    'has failed': () => Promise.reject(new Error('no quorum'))
  }))
    it(`is repeated once if a removal ${how}, and releases no shards before`, async (t) => {
      const { removed, rounds, unpin, pass } = start(t, [claim('A', 'superseded:B', { type: 'meta-pin' }), successor])
      unpin.mock.mockImplementationOnce(result)
      await pass(1000)
      assert.deepEqual([removed.join(), rounds], ['prepare,prepare,A 0,finish', [0, 100]])
    })

  it('is repeated with growing pauses while a claim waits, and at once after a new replacement', async (t) => {
    const { rounds, changes, pass } = start(t, [claim('A', 'superseded:slow'), claim('slow', 'operators')])
    await pass(6000)
    changes.publish({ type: 'pin', pin: replaced.pin, claims: [replaced] }, 1)
    await pass(100)
    assert.deepEqual(rounds, [0, 100, 300, 700, 1500, 3100, 5100, 6000, 6100])
  })

  it('is made by an idle leader only after a replacement or a restored snapshot', async (t) => {
    const { worker, rounds, changes, isLeader, pass } = start(t, [])
    const { pin } = replaced
    const cases: [PinsetChange, rounds: number][] = [
      [{ type: 'pin', pin }, 1],
      [{ type: 'pin', pin, claims: [successor] }, 1],
      [{ type: 'unpin', cid: pin.cid, pin }, 1],
      [{ type: 'pin', pin, claims: [successor, replaced] }, 2],
      [{ type: 'restored' }, 3]
    ]
    await pass(0)
    for (const [index, [change, count]] of cases.entries()) {
      changes.publish(change, index + 1)
      await pass(2000)
      assert.equal(rounds.length, count)
    }
    assert.equal(worker.status().state, 'idle')
    isLeader.mock.mockImplementation(() => false)
    assert.equal(worker.status().state, 'standby')
  })
})
