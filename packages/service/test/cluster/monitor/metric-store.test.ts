import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { type MeasuredMetric, MetricStore } from '../../../src/cluster/monitor/metric-store.ts'

const measured = (name: string, value = '1', valid = true): MeasuredMetric => ({
  name,
  value,
  weight: 1,
  partitionable: false,
  valid
})

function setUp() {
  /** `shiftMs`: by how much the system clock was set forward. */
  const world = { nowMs: 5000, shiftMs: 0, members: ['b', 'a'] }
  const clock = { now: () => world.nowMs + world.shiftMs, elapsed: () => world.nowMs }
  const store = new MetricStore({ members: () => world.members, clock })
  return { world, store }
}

describe('the metric store', () => {
  it('returns a metric until its time to live ends, and keeps the last value after that', () => {
    const { world, store } = setUp()
    store.put('a', measured('ping', 'one'), 1000)
    store.put('b', measured('ping', 'two'), 3000)
    assert.deepEqual(
      store.latest('ping').map(({ peer, receivedAtMs, expireAtMs }) => [peer, receivedAtMs, expireAtMs]),
      [
        ['a', 5000, 6000],
        ['b', 5000, 8000]
      ]
    )
    world.nowMs = 6000
    assert.deepEqual(
      store.latest('ping').map((metric) => metric.peer),
      ['b']
    )
    assert.equal(store.lastOf('ping', 'a')?.value, 'one')
    assert.deepEqual(store.names(), ['ping'])
  })

  it('does not depend on changes of the system clock', () => {
    const { world, store } = setUp()
    store.put('a', measured('ping'), 1000)
    world.shiftMs = 3_600_000
    assert.notEqual(store.current('ping', 'a'), undefined)
    world.shiftMs = -3_600_000
    world.nowMs += 1000
    assert.equal(store.current('ping', 'a'), undefined)
  })

  it('does not return invalid metrics', () => {
    const { store } = setUp()
    store.put('a', measured('freespace', '5'), 1000)
    store.put('a', measured('freespace', '0', false), 1000)
    assert.deepEqual(store.latest('freespace'), [])
    assert.equal(store.lastOf('freespace', 'a')?.value, '0')
  })

  it('accepts and returns only metrics of members', () => {
    const { world, store } = setUp()
    assert.equal(store.put('stranger', measured('ping'), 1000), false)
    assert.equal(store.put('a', measured('ping'), 1000), true)
    world.members = ['b']
    assert.deepEqual(store.latest('ping'), [])
    // The metrics of former members are deleted when a new peer sends one.
    store.put('b', measured('ping'), 1000)
    assert.equal(store.lastOf('ping', 'a'), undefined)
  })

  it('limits the number of names for each peer, and the time to live', () => {
    const { store } = setUp()
    for (let number = 0; number < 1000; number++) store.put('a', measured(`n${number}`), 1000)
    assert.equal(store.names().length, 64)
    assert.equal(store.put('a', measured('n3', 'newer'), Number.POSITIVE_INFINITY), true)
    assert.equal(store.latest('n3').length, 0)
    store.put('a', measured('n3'), Number.MAX_SAFE_INTEGER)
    assert.equal(store.lastOf('n3', 'a')?.expireAtMs, 5000 + 24 * 60 * 60 * 1000)
  })
})
