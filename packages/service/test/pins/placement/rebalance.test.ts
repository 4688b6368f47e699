/** Evening out disks: which peer takes over a copy, and a whole rebalance with peers in memory. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { Pin, RebalanceProgress } from '@quorate/client/api'
import type { Metric } from '@quorate/ports'
import { chooseTaker, excessOf, type RebalanceComponents, rebalance } from '../../../src/pins/placement/rebalance.ts'
import { testPin } from '../../state/fixtures.ts'

const zone = (peer: string, value: string): Metric => ({
  name: 'tag:zone',
  peer,
  value,
  weight: 0,
  partitionable: true,
  valid: true,
  receivedAtMs: 0,
  expireAtMs: 1
})

describe('the peer that takes over a copy', () => {
  const excess = new Map([
    ['a', 100],
    ['b', -20],
    ['c', -80]
  ])

  it('is the one that lacks most, and not a holder', () => {
    assert.equal(chooseTaker({ allocations: ['a'] }, 10, 'a', excess, []), 'c')
    assert.equal(chooseTaker({ allocations: ['a', 'c'] }, 10, 'a', excess, []), 'b')
    assert.equal(chooseTaker({ allocations: ['a', 'b', 'c'] }, 10, 'a', excess, []), undefined)
  })

  it('does not exist if the move would make the disks less even', () => {
    assert.equal(chooseTaker({ allocations: ['a'] }, 170, 'a', excess, []), undefined)
    assert.equal(chooseTaker({ allocations: ['a'] }, 250, 'a', excess, []), undefined)
    assert.equal(chooseTaker({ allocations: ['a'] }, 0, 'a', excess, []), undefined)
  })

  it('is not in the zone of another copy if the copies were in two zones', () => {
    const zones = [[zone('a', 'north'), zone('b', 'north'), zone('c', 'south'), zone('d', 'south')]]
    assert.equal(chooseTaker({ allocations: ['a', 'd'] }, 10, 'a', excess, zones), 'b')
    assert.equal(chooseTaker({ allocations: ['a'] }, 10, 'a', excess, zones), 'c')
  })
})

/** Peers whose disks hold what is allocated to them, and garbage. */
class Disks {
  readonly pins: Map<string, Pin>
  readonly garbage = new Map<string, number>()
  readonly pinBytes = 10
  readonly totalBytes: number
  readonly peers: readonly string[]
  moves = 0

  constructor(peers: readonly string[], totalBytes: number, pins: readonly Pin[]) {
    this.peers = peers
    this.totalBytes = totalBytes
    this.pins = new Map(pins.map((pin) => [pin.cid, pin]))
  }

  usedBytes(peer: string): number {
    const held = [...this.pins.values()].filter(({ allocations }) => allocations.includes(peer)).length
    return held * this.pinBytes + (this.garbage.get(peer) ?? 0)
  }

  get parts(): RebalanceComponents {
    const { pins, peers, pinBytes, garbage } = this
    return {
      pins: {
        async *list() {
          yield* [...pins.values()]
        }
      },
      measure: async () =>
        peers.map((peer) => ({ peer, usedBytes: this.usedBytes(peer), totalBytes: this.totalBytes })),
      sizesAt: async (_peer, cids) => cids.map(() => pinBytes),
      keptCopies: async () => 0,
      collectGarbage: async (peer) => void garbage.delete(peer),
      move: async (cid, from, to) => {
        const pin = pins.get(cid)!
        if (pin.allocations.join() !== from.join()) return false
        pins.set(cid, { ...pin, allocations: to })
        garbage.set(from.find((peer) => !to.includes(peer))!, pinBytes)
        this.moves++
        return true
      },
      zones: () => []
    }
  }

  async run(stopAfter = Number.POSITIVE_INFINITY): Promise<RebalanceProgress | undefined> {
    let last: RebalanceProgress | undefined
    let count = 0
    for await (last of rebalance(this.parts, {})) if (++count >= stopAfter) break
    return last
  }
}

describe('a rebalance', () => {
  const pins = Array.from({ length: 300 }, (_, number) => testPin(number, { allocations: ['a', 'b'] }))

  it('brings all disks within a few percent of the average, and keeps the number of copies', async () => {
    const disks = new Disks(['a', 'b', 'c', 'd'], 10_000, pins)
    const last = await disks.run()
    assert.equal(last?.step, 'done')
    assert.equal(last.movedPins, disks.moves)
    for (const peer of disks.peers) assert.ok(Math.abs(disks.usedBytes(peer) - 1_500) <= 200, `${peer} is uneven`)
    for (const { allocations } of disks.pins.values()) assert.equal(new Set(allocations).size, 2)
  })

  it('continues after an interruption, and does nothing when the disks are even', async () => {
    const disks = new Disks(['a', 'b', 'c', 'd'], 10_000, pins)
    await disks.run(2)
    assert.ok(disks.moves > 0 && disks.moves < 300)
    await disks.run()
    for (const excess of excessOf(await disks.parts.measure({})).values()) assert.ok(Math.abs(excess) <= 200)
    const before = disks.moves
    assert.equal((await disks.run())?.movedPins, 0)
    assert.equal(disks.moves, before)
  })

  it('deletes garbage before it measures, and moves nothing for it', async () => {
    const even = Array.from({ length: 300 }, (_, number) => testPin(number, { allocations: ['abcd'[number % 4]!] }))
    const disks = new Disks(['a', 'b', 'c', 'd'], 10_000, even)
    disks.garbage.set('a', 5_000)
    assert.equal((await disks.run())?.movedPins, 0)
    assert.equal(disks.garbage.size, 0)
  })
})
