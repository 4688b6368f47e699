/**
 * What operators and networks do to servers that start: a thousand seeds for each case, with lost messages, partitions and restarts. There is never a second
 * cluster. `QUORATE_SEED` repeats one seed, `QUORATE_SEEDS` changes their number.
 *
 *   npm test -- --only=simulation bootstrap/starts
 */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { Prng } from '../../../../simulator/src/prng.ts'
import { StartingServers } from './starting-servers.ts'

/** Only the tier `release`, and a start without the test runner, take all seeds. */
const SHARE = process.env.QUORATE_TESTS === 'long' ? 0.1 : 1
const FIRST_SEED = Number(process.env.QUORATE_SEED ?? 1)
const SEEDS = Number(process.env.QUORATE_SEEDS ?? (process.env.QUORATE_SEED === undefined ? 1_000 * SHARE : 1))
const SETTLE_MS = 60_000

const range = (count: number): number[] => Array.from({ length: count }, (_, index) => index)

/** Runs a case with each seed. */
function each(fact: string, run: (servers: StartingServers, prng: Prng) => void): void {
  it(fact, () => {
    for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++) {
      const prng = new Prng(seed)
      const servers = new StartingServers(prng.fork('servers'), prng.pick([0, 0, 50_000, 300_000]))
      try {
        run(servers, prng)
      } catch (error) {
        throw new Error(`seed ${seed}: ${error instanceof Error ? error.message : String(error)}`, { cause: error })
      }
    }
  })
}

/** Cuts, kills and restarts some of the servers for a while. */
function disturb(servers: StartingServers, prng: Prng, faults: number): void {
  const { group } = servers
  for (let i = 0; i < faults; i++) {
    // Most often while the servers agree, which takes less than a second.
    group.run(prng.between(0, prng.pick([100, 300, 3_000])))
    const index = prng.below(servers.count)
    const fault = prng.below(4)
    if (!group.isRunning(index)) servers.restart(index)
    else if (fault === 0) {
      const parts = range(servers.count).map(() => prng.below(2))
      group.partition((node) => parts[node] ?? 0)
    } else if (fault === 1) group.partition(() => 0)
    else group.kill(index)
  }
  servers.heal()
  for (const index of range(servers.count)) if (!group.isRunning(index)) servers.restart(index)
}

function becomeOne(servers: StartingServers, indexes: readonly number[]): void {
  servers.heal()
  const tookMs = servers.group.runUntil(() => servers.areTogether(indexes), SETTLE_MS)
  const found = indexes.map((index) => servers.clusterOf(index) ?? 'none')
  assert.ok(tookMs !== undefined, `the servers are not in one cluster a minute after the last fault: ${found}`)
  assert.equal(servers.clusters.size, 1, `formed: ${[...servers.clusters.keys()]}`)
}

describe('servers that start', () => {
  each('form one cluster, whatever partitions, restarts and losses there are meanwhile', (servers, prng) => {
    const expect = prng.between(2, 5)
    // Twice as many could form two clusters while they are partitioned.
    const count = prng.between(expect, 2 * expect - 1)
    for (const _ of range(count)) {
      servers.start({ expect: prng.chance(200_000) && servers.count > 0 ? 0 : expect })
      servers.group.run(prng.between(0, prng.pick([50, 2_000])))
    }
    disturb(servers, prng, 20)
    becomeOne(servers, range(count))
  })

  each('form no cluster while one is missing, and one when it comes', (servers, prng) => {
    const expect = prng.between(2, 6)
    for (const _ of range(expect - 1)) servers.start({ expect })
    disturb(servers, prng, 6)
    servers.group.run(10_000)
    assert.equal(servers.clusters.size, 0)
    servers.start({ expect })
    becomeOne(servers, range(expect))
  })

  each('form no cluster while they expect different numbers, and one when that is corrected', (servers, prng) => {
    // With two of one number, these could form a cluster before they meet the third.
    servers.start({ expect: 3 })
    servers.start({ expect: 3 })
    servers.start({ expect: prng.pick([4, 5]) })
    disturb(servers, prng, 6)
    servers.group.run(10_000)
    assert.equal(servers.clusters.size, 0)
    servers.group.kill(2)
    servers.group.run(prng.between(0, 5_000))
    servers.restart(2, { expect: 3 })
    becomeOne(servers, range(3))
  })

  each('do not count a second one with the same name', (servers, prng) => {
    servers.start({ expect: 3, name: 'one' })
    servers.group.run(prng.between(0, 2_000))
    servers.start({ expect: 3, name: 'two' })
    servers.group.runUntil(() => servers.group.members(0).length === 2, SETTLE_MS)
    const refused = servers.start({ expect: 3, name: prng.pick(['ONE', 'two']) })
    servers.group.run(10_000)
    assert.equal(servers.clusters.size, 0)
    assert.match(
      servers.group.refusalOf(refused) ?? '',
      /^the node name (ONE|two) is used by peer-[01] at address-[01]$/
    )
    const third = servers.start({ expect: 3, name: 'three' })
    becomeOne(servers, [0, 1, third])
  })

  each('do not count a second one with the same identity', (servers, prng) => {
    for (const _ of range(2)) servers.start({ expect: 3 })
    servers.group.runUntil(
      () => servers.group.members(0).length === 2 && servers.group.members(1).length === 2,
      SETTLE_MS
    )
    const copy = servers.start({ expect: 3, peerId: prng.pick(['peer-0', 'peer-1']), name: 'copy' })
    servers.group.run(10_000)
    assert.equal(servers.clusters.size, 0)
    assert.match(servers.group.refusalOf(copy) ?? '', /^the peer ID peer-[01] is in use by peer-[01] at address-[01]/)
    const third = servers.start({ expect: 3 })
    becomeOne(servers, [0, 1, third])
  })

  each('stay in their clusters when two of these meet, and the refusal names both', (servers, prng) => {
    servers.start({ expect: 0, isSingle: true })
    servers.start({ expect: 0, isSingle: true })
    const third = prng.chance(500_000) ? servers.start({ expect: 0 }) : undefined
    disturb(servers, prng, 6)
    servers.group.run(20_000)
    const [first, second] = [servers.clusterOf(0), servers.clusterOf(1)]
    assert.deepEqual([first, second], ['of peer-0', 'of peer-1'])
    assert.equal(servers.clusters.size, 2)
    if (third !== undefined) assert.ok([first, second].includes(servers.clusterOf(third)))
    servers.group.contact(0, 1)
    servers.group.run(2_000)
    const refusal = servers.group.refusalOf(0) ?? servers.group.refusalOf(1) ?? ''
    for (const clusterId of [first, second]) assert.ok(refusal.includes(clusterId!), refusal)
  })

  each('find their cluster again from another address', (servers, prng) => {
    const count = prng.between(3, 5)
    for (const _ of range(count)) servers.start({ expect: 3 })
    becomeOne(servers, range(count))
    for (const index of prng.shuffle(range(count))) {
      servers.group.kill(index)
      servers.group.run(prng.between(0, 10_000))
      servers.restart(index, { address: `new-address-${index}` })
      const others = range(count).filter((other) => other !== index)
      const isKnown = (): boolean =>
        others.every((other) =>
          servers.group
            .members(other)
            .some(({ addresses, status }) => status === 'alive' && addresses[0] === `new-address-${index}`)
        )
      assert.ok(servers.group.runUntil(isKnown, SETTLE_MS) !== undefined, `the others do not find ${index}`)
    }
    becomeOne(servers, range(count))
  })
})
