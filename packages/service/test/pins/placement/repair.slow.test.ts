import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { Pin } from '@quorate/client/api'
import { Repair } from '../../../src/pins/placement/repair.ts'
import { ChangeFeed } from '../../../src/state/pins/change-feed.ts'
import { silent, until } from '../../cluster/consensus/fakes.ts'
import { staticMembers } from '../../cluster/members/static-members.ts'
import { testCid, testPin } from '../../state/fixtures.ts'
import { FakePinset } from '../tracker/fakes.ts'

const pinAt = (number: number, allocations: string[], min = 2, max = 2): Pin =>
  testPin(number, { allocations, replicationFactorMin: min, replicationFactorMax: max })

describe('a repair', () => {
  it('moves only the pins of a peer that is down for the grace period, also those that are allocated to it later', async () => {
    const pinset = new FakePinset()
    for (const pin of [pinAt(1, ['a', 'b']), pinAt(2, ['a', 'c']), pinAt(3, [], -1, -1)]) pinset.pins.set(pin.cid, pin)
    let nowMs = 0
    const moves: unknown[] = []
    const changes = new ChangeFeed(0)
    const repair = new Repair(
      {
        members: staticMembers('a', 'b', 'c'),
        pinset,
        follow: (listener) => changes.follow(listener),
        isLeader: () => true,
        // Each check asks for every member once.
        isAlive: (peer) => {
          if (peer === 'a') nowMs += 1_000
          return peer !== 'b'
        },
        choose: () => ['a', 'c'],
        reallocate: async (cid, from, to) => {
          moves.push([nowMs, cid, from, to])
          return true
        },
        logger: silent,
        now: () => nowMs
      },
      2_000
    )
    repair.start()
    await until(() => moves.length > 0)
    assert.deepEqual(moves, [[3_000, testCid(1), ['a', 'b'], ['a', 'c']]])
    // Allocated by a peer that does not know yet that `b` is lost.
    const late = pinAt(4, ['b', 'c'])
    pinset.pins.set(late.cid, late)
    changes.publish({ type: 'pin', pin: late }, 1)
    await until(() => moves.length > 1)
    assert.deepEqual((moves[1] as unknown[]).slice(1), [late.cid, ['b', 'c'], ['a', 'c']])
    // `state import` brings the allocations of another cluster.
    const imported = pinAt(5, ['x', 'y'])
    pinset.pins.set(imported.cid, imported)
    changes.publish({ type: 'pin', pin: imported }, 2)
    await until(() => moves.length > 2)
    assert.deepEqual((moves[2] as unknown[]).slice(1), [imported.cid, ['x', 'y'], ['a', 'c']])
    // Its options can limit the copies of a pin that every peer held.
    const limited = pinAt(6, [])
    pinset.pins.set(limited.cid, limited)
    changes.publish({ type: 'pin', pin: limited }, 3)
    await until(() => moves.length > 3)
    // A restore takes as many holders as it can get.
    const restored = pinAt(7, ['a'], 2, 2)
    pinset.pins.set(restored.cid, restored)
    changes.publish({ type: 'pin', pin: restored }, 4)
    await until(() => moves.length > 4)
    await repair.stop()
    assert.deepEqual((moves[4] as unknown[]).slice(1), [restored.cid, ['a'], ['a', 'c']])
    assert.deepEqual((moves[3] as unknown[]).slice(1), [limited.cid, [], ['a', 'c']])
  })
})
