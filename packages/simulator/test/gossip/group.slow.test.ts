/** Groups of gossip cores in virtual time. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { GossipGroup } from '../../src/gossip/group.ts'
import { measureScale } from '../../src/gossip/scale.ts'
import { Prng } from '../../src/prng.ts'

/** One message in ten is lost. */
const LOSS = 100_000

describe('gossip', () => {
  it('costs a node the same in a group of 200 as in one of 20', () => {
    const [small, large] = [20, 200].map((size) => measureScale({ seed: 1, size, loss: LOSS, repeats: 1 }))
    assert.ok(small !== undefined && large !== undefined)
    assert.ok(large.connections.mean <= 9, `${large.connections.mean} connections`)
    assert.ok(large.messagesPerSecond <= 1.5 * small.messagesPerSecond, `${large.messagesPerSecond} messages a second`)
    for (const { killedMs, pausedMs, leftMs, joinedMs, falseFailures } of [small, large]) {
      assert.ok(killedMs <= 1500, `a killed process was noticed after ${killedMs} ms`)
      assert.ok(pausedMs <= 4000, `a stopped process was noticed after ${pausedMs} ms`)
      assert.ok(leftMs <= 500 && joinedMs <= 500, `left ${leftMs} ms, joined ${joinedMs} ms`)
      assert.equal(falseFailures, 0)
    }
  })

  it('costs a server the same with 100 datacenters as with 10', () => {
    const datacenters = { size: 3, delayMs: 40 }
    const [few, many] = [30, 300].map((size) =>
      measureScale({ seed: 1, size, loss: LOSS / 10, repeats: 0, datacenters })
    )
    assert.ok(few !== undefined && many !== undefined)
    assert.ok(many.connections.most <= 9, `${many.connections.most} connections`)
    assert.ok(many.messagesPerSecond <= 1.25 * few.messagesPerSecond, `${many.messagesPerSecond} messages a second`)
    assert.ok(many.bytesPerSecond <= 1.25 * few.bytesPerSecond, `${many.bytesPerSecond} bytes a second`)
    assert.equal(many.falseFailures, 0)
  })

  it('lists no node as failed that stands still for up to two seconds again and again', () => {
    for (let seed = 1; seed <= 20; seed++) {
      const prng = new Prng(seed)
      const size = prng.between(2, 20)
      const group = new GossipGroup({ seed, size })
      const pausedUntilMs = new Array<number>(size).fill(0)
      while (group.nowMs < 60_000) {
        group.run(50)
        for (let node = 0; node < size; node++) {
          if (group.nowMs < pausedUntilMs[node]!) continue
          group.resume(node)
          // Half of the nodes stand still at any time.
          if (prng.chance(50_000)) {
            group.pause(node)
            pausedUntilMs[node] = group.nowMs + prng.between(100, 2000)
          }
        }
      }
      assert.equal(group.traffic.failures, 0, `seed ${seed}`)
    }
  })

  it('keeps clients alive that cannot reach each other, and notices when one of them ends', () => {
    for (const [size, servers, delayMs] of [
      [3, 1, 20],
      [30, 1, 20],
      [30, 3, 100]
    ] as const) {
      const datacenters = { size: 1, delayMs }
      const group = new GossipGroup({ seed: 1, size, datacenters, onlyDialsOut: (index) => index >= servers })
      group.run(30_000)
      assert.equal(group.traffic.failures, 0, `${size} nodes`)
      for (const node of [size - 1, size - 2]) {
        group.kill(node)
        assert.ok(group.runUntil(() => group.allSee(node, 'failed'), 10_000) !== undefined, `${size} nodes`)
        group.restart(node)
        // A client joins its servers when it starts.
        group.contact(node, 0)
        assert.ok(group.runUntil(() => group.allSee(node, 'alive'), 5_000) !== undefined, `${size} nodes`)
      }
      assert.equal(group.traffic.falseFailures, 0, `${size} nodes`)
    }
  })

  it('lets all nodes agree again after any faults', () => {
    for (let seed = 1; seed <= 150; seed++) {
      const prng = new Prng(seed)
      const size = prng.between(2, 12)
      const group = new GossipGroup({ seed, size, loss: prng.pick([0, 50_000, 300_000]) })
      const paused = new Set<number>()
      for (let i = 0; i < 12; i++) {
        group.run(prng.between(0, 6000))
        const node = prng.below(size)
        const fault = prng.below(6)
        if (paused.has(node)) {
          group.resume(node)
          paused.delete(node)
        } else if (!group.isRunning(node)) group.restart(node)
        else if (fault === 0) group.partition((index) => index % prng.between(2, 3))
        else if (fault === 1) group.partition(() => 0)
        else if (fault === 2) {
          group.pause(node)
          paused.add(node)
        } else if (fault <= 4) group.kill(node)
        else group.leave(node)
      }
      group.heal()
      for (const node of paused) group.resume(node)
      const agree = (): boolean => {
        for (let node = 0; node < size; node++) {
          const isLive = group.isRunning(node) && !group.hasLeft(node)
          const expected = isLive ? ['alive'] : ['failed', 'left', undefined]
          for (let observer = 0; observer < size; observer++) {
            if (observer === node || !group.isRunning(observer) || group.hasLeft(observer)) continue
            if (!expected.includes(group.statusOf(observer, node))) return false
          }
        }
        return true
      }
      assert.ok(
        group.runUntil(agree, 60_000) !== undefined,
        `seed ${seed}: the nodes do not agree a minute after the last fault`
      )
      group.run(10_000)
      assert.ok(agree(), `seed ${seed}: the nodes agreed, and then no longer`)
    }
  })
})
