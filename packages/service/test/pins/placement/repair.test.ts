import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { Pin } from '@quorate/client/api'
import { type CopiesConfirmedComponents, reasonToKeep } from '../../../src/pins/placement/copies-confirmed.ts'
import { planMove, Repair } from '../../../src/pins/placement/repair.ts'
import { silent, until } from '../../cluster/consensus/fakes.ts'
import { staticMembers } from '../../cluster/members/static-members.ts'
import { stream, testCid, testPin } from '../../state/fixtures.ts'
import { FakePinset } from '../tracker/fakes.ts'

const pinAt = (number: number, allocations: string[], min = 2, max = 2): Pin =>
  testPin(number, { allocations, replicationFactorMin: min, replicationFactorMax: max })

describe('a move', () => {
  const members = new Set(['a', 'b', 'c', 'd'])
  const lost = new Set(['b'])

  it('replaces a lost peer', () => {
    assert.deepEqual(planMove(pinAt(1, ['a', 'b']), ['a', 'c'], lost, members), ['a', 'c'])
  })

  it('keeps a lost peer without a replacement, unless it was removed from the cluster', () => {
    assert.equal(planMove(pinAt(1, ['a', 'b']), ['a'], lost, members), undefined)
    assert.deepEqual(planMove(pinAt(1, ['a', 'x']), ['a'], lost, members), ['a'])
    assert.equal(planMove(pinAt(1, ['x']), [], lost, members), undefined)
  })

  it('is not needed if only the order of the peers differs', () => {
    assert.equal(planMove(pinAt(1, ['a', 'c']), ['c', 'a'], lost, members), undefined)
  })
})

describe('a repair', () => {
  for (const [count, reads] of [
    [1, 1],
    [10_001, 2]
  ] as const) {
    it(`retries ${count} pins with too few copies, and does not read the pinset while that is in vain`, async (t) => {
      const pinset = new FakePinset()
      for (let number = 0; number < count; number++) pinset.pins.set(testCid(number), pinAt(number, ['a']))
      const list = t.mock.method(pinset, 'list', () => stream([...pinset.pins.values()])).mock
      let [nowMs, choices, moves, available] = [0, 0, 0, ['a']]
      const repair = new Repair(
        {
          members: staticMembers('a', 'b'),
          pinset,
          follow: () => () => undefined,
          isLeader: () => true,
          isAlive: () => true,
          choose: () => {
            choices++
            return available
          },
          reallocate: async (cid, _from, to) => {
            pinset.pins.set(cid, { ...pinset.pins.get(cid)!, allocations: [...to] })
            return ++moves > 0
          },
          logger: silent,
          now: () => nowMs
        },
        2_000
      )
      t.after(() => repair.stop())
      repair.start()
      const hasTried = (times: number): boolean => choices >= times && repair.status().state === 'failing'
      await until(() => hasTried(count))
      nowMs += 60_000
      await until(() => hasTried(count + Math.min(count, 10_000)))
      assert.deepEqual([list.callCount(), repair.missingCopiesCount()], [1, count])
      available = ['a', 'b']
      nowMs += 60_000
      await until(() => moves === count && repair.status().state === 'idle')
      assert.deepEqual([list.callCount(), repair.missingCopiesCount()], [reads, 0])
    })
  }

  it('soon tries again if a new member had not sent its metrics yet', async (t) => {
    const pinset = new FakePinset()
    pinset.pins.set(testCid(1), pinAt(1, ['a']))
    let [nowMs, moves, available] = [0, 0, ['a']]
    const repair = new Repair(
      {
        members: staticMembers('a', 'b'),
        pinset,
        follow: () => () => undefined,
        isLeader: () => true,
        isAlive: () => true,
        choose: () => available,
        reallocate: async () => ++moves > 0,
        logger: silent,
        now: () => nowMs
      },
      2_000
    )
    t.after(() => repair.stop())
    repair.start()
    await until(() => repair.status().state === 'failing')
    available = ['a', 'b']
    nowMs += 5_000
    await until(() => moves === 1)
  })

  it('moves the pins of a client that holds none any more', async () => {
    const pinset = new FakePinset()
    const pin = pinAt(1, ['b'], 1, 1)
    pinset.pins.set(pin.cid, pin)
    const members = staticMembers('a', 'b')
    const moves: unknown[] = []
    const repair = new Repair(
      {
        members: { ...members, list: () => members.list().map((one) => ({ ...one, holdsPins: one.id !== 'b' })) },
        pinset,
        follow: () => () => undefined,
        isLeader: () => true,
        isAlive: () => true,
        choose: (_pin, lost) => ['a', 'b'].filter((peer) => !lost.has(peer)),
        reallocate: async (...move) => moves.push(move.slice(0, 3)) > 0,
        logger: silent
      },
      undefined
    )
    repair.start()
    await until(() => moves.length > 0)
    await repair.stop()
    assert.deepEqual(moves, [[pin.cid, ['b'], ['a']]])
  })
})

describe('the copy of a pin that was moved away', () => {
  const keep = (
    pin: Pin | undefined,
    pinnedAt: string[],
    { caughtUp = async () => undefined, holdsPins = true, ...others }: Partial<CopiesConfirmedComponents> = {}
  ): Promise<string | undefined> =>
    reasonToKeep(
      {
        id: 'a',
        holdsPins,
        lookUp: async () => ({ pin, kept: undefined }),
        caughtUp,
        unchecked: async () => undefined,
        versions: { lineagesOf: async () => [] } as never,
        checkAt: async () => ({ state: 'fetching', detail: '' }) as const,
        sizeOf: async () => undefined,
        ...others,
        statusAt: async (peer) => ({ status: pinnedAt.includes(peer) ? 'pinned' : 'pinning' })
      },
      testCid(1),
      AbortSignal.timeout(1_000),
      testPin(1, { metadata: { 'quorate-tree': 'files' } })
    ) as Promise<string | undefined>

  it('stays if it is an old version of a tree that has moved, until the new holders have the tree', async () => {
    const after = (holders: string[], pinnedAt: string[]) =>
      keep(undefined, pinnedAt, {
        lookUp: async () => ({ pin: undefined, kept: undefined, latest: pinAt(2, holders) })
      })
    assert.match((await after(['b', 'c'], ['b'])) ?? '', /pinned theirs: c$/)
    assert.equal(await after(['b', 'c'], ['b', 'c']), undefined)
    assert.equal(await after(['a', 'c'], []), undefined)
  })

  it('stays until every new copy is confirmed', async () => {
    assert.match((await keep(pinAt(1, ['b', 'c']), ['b'])) ?? '', /pinned theirs: c$/)
    assert.equal(await keep(pinAt(1, ['b', 'c']), ['b', 'c']), undefined)
  })

  it('stays whatever storing members claim, and does not wait for those whose copies do not count', async () => {
    const storingOf = (peer: string) => (({ s: 'counted', u: 'uncounted' }) as const)[peer as 's' | 'u']
    assert.match((await keep(pinAt(1, ['s', 'u']), ['s', 'u'], { storingOf })) ?? '', /only store$/)
    assert.match((await keep(pinAt(1, ['b', 's']), ['s'], { storingOf })) ?? '', /pinned theirs: b$/)
    assert.equal(await keep(pinAt(1, ['b', 'u']), ['b'], { storingOf }), undefined)
  })

  it('is removed if the pin was removed', async () => {
    assert.equal(await keep(undefined, []), undefined)
  })

  it('is removed if the content was added again in shards, although no peer holds their root', async () => {
    const unchecked = async () => 'no other peer holds it'
    assert.equal(await keep({ ...pinAt(1, []), type: 'meta-pin' }, [], { unchecked }), undefined)
  })

  it('stays while the pinset may lack pins, as after a peer has joined again', async () => {
    const refused = () => Promise.reject(new Error('there is no leader'))
    assert.match((await keep(undefined, [], { caughtUp: refused })) ?? '', /until a leader confirms/)
  })

  it('stays at a client that holds no pins any more until the pin has moved', async () => {
    const holdsPins = false
    assert.match((await keep(pinAt(1, ['a']), [], { holdsPins })) ?? '', /allocated to this peer/)
    assert.match((await keep(pinAt(1, ['b']), [], { holdsPins })) ?? '', /pinned theirs: b$/)
    assert.equal(await keep(pinAt(1, ['b']), ['b'], { holdsPins }), undefined)
    assert.equal(await keep(pinAt(1, [], -1, -1), [], { holdsPins }), undefined)
  })

  it('stays if the pin has moved back', async () => {
    assert.match((await keep(pinAt(1, ['a', 'b']), ['b'])) ?? '', /allocated to this peer/)
  })
})
