import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { MetricStore } from '../../../src/cluster/monitor/metric-store.ts'
import { Candidates } from '../../../src/pins/allocation/candidates.ts'
import { testPin } from '../../state/fixtures.ts'

describe('the space of pins in progress', () => {
  const members = ['a', 'b', 'c']
  const clock = { nowMs: 1, now: () => clock.nowMs, elapsed: () => clock.nowMs }
  const monitor = new MetricStore({ members: () => members, clock })
  const connected = new Set(members)
  const candidates = new Candidates(
    { monitor, members: () => members, connected: () => connected, isAlive: () => true, now: clock.now },
    ['freespace']
  )

  const measure = (peer: string, freeMegabytes: number): void => {
    const freeBytes = freeMegabytes * 1_000_000
    const metric = { value: String(freeBytes), weight: freeBytes, partitionable: false, valid: true }
    monitor.put(peer, { ...metric, name: 'freespace' }, 60_000)
    monitor.put(peer, { ...metric, name: 'copysize', value: '10000000', weight: 0 }, 60_000)
  }

  /** How many of 30 new pins with one copy go to each peer. */
  function burst(): Record<string, number> {
    const counts: Record<string, number> = {}
    for (let number = 0; number < 30; number++) {
      const pin = { ...testPin(number), replicationFactorMin: 1, replicationFactorMax: 1 }
      const [peer] = candidates.allocate({ pin, existing: undefined, userAllocations: [] })
      counts[peer!] = (counts[peer!] ?? 0) + 1
    }
    return counts
  }

  it('spreads a burst of pins over the disks, and is forgotten when the disks are measured again', () => {
    measure('a', 1_000)
    measure('b', 1_100)
    measure('c', 1_200)
    assert.deepEqual(burst(), { b: 10, c: 20 })
    clock.nowMs += 1_000
    for (const peer of members) measure(peer, 1_000)
    assert.deepEqual(burst(), { a: 10, b: 10, c: 10 })
  })

  it('does not count on a disk that is too full for another block', () => {
    clock.nowMs += 1_000
    measure('a', 1_000)
    measure('b', 0)
    measure('c', 1)
    const pin = { ...testPin(0), replicationFactorMin: 1, replicationFactorMax: 3 }
    assert.deepEqual(candidates.allocate({ pin, existing: undefined, userAllocations: ['c'] }), ['a'])
    const tooMany = { ...pin, replicationFactorMin: 2 }
    assert.throws(() => candidates.allocate({ pin: tooMany, existing: undefined, userAllocations: [] }), {
      message: /Passed over: b: its IPFS node has no free space; c: its IPFS node has no free space\.$/
    })
  })
})
