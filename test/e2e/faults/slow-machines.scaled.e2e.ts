/** A simulated cluster stays available on slow disks and slow links, also when it loses its leader there. */

import assert from 'node:assert/strict'
import { beforeEach, describe, it } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { Random } from '../../nemesis/random.ts'
import { freeEndedSimulations } from '../../platform/memory.ts'
import { machineOf, simulate } from '../../platform/simulate.ts'
import { inlineCid } from '../support/content.ts'
import { bootstrapCluster, type Daemon, until } from '../support/daemon.ts'
import { leaderOf, statusOf } from '../support/leader.ts'
import { tier } from '../support/tier.ts'

interface Conditions {
  /** The longest ordinary sync. The platform makes one sync in a hundred ten times as long. */
  readonly syncMs: number
  readonly roundTripMs: number
  /** How many of the three servers are slow. */
  readonly count: number
}

function slowDown(daemons: readonly Daemon[], { syncMs, roundTripMs, count }: Conditions): void {
  for (const machine of daemons.slice(0, count).map(machineOf)) {
    machine.syncMs = Math.max(1, syncMs / 1.5)
    // The delays of both ends add up.
    machine.delayMs = roundTripMs / (count === 1 ? 2 : 4)
  }
}

const termOf = (daemon: Daemon): number => Number([...daemon.log.matchAll(/role=\S+ term=(\d+)/g)].at(-1)![1])
const SETTLE_MS = 120_000
let pinCount = 0

/** Each peer takes a pin and a small upload, and lists the tree. */
async function useAll(daemons: readonly Daemon[]): Promise<void> {
  const use = async ({ client, name }: Daemon): Promise<void> => {
    await client.pin(inlineCid(++pinCount))
    const added = await Array.fromAsync(client.add([{ path: 'file', content: Buffer.from(`${name} ${pinCount}`) }]))
    assert.ok(added.at(-1)?.cid)
    await client.files.list('/')
  }
  await Promise.all(daemons.map(use))
}

/** Within two minutes the cluster works, and it then keeps its leader and its members. */
async function assertSettles(daemons: readonly Daemon[]): Promise<void> {
  const sinceMs = performance.now()
  await until('all peers work', () => useAll(daemons).then(() => true), SETTLE_MS)
  assert.ok(performance.now() - sinceMs < SETTLE_MS, `it took ${performance.now() - sinceMs} ms`)
  const [terms, logged] = [daemons.map(termOf), daemons.map(({ log }) => log.length)]
  await useAll(daemons)
  const states = (await statusOf(daemons[0]!)).filter(({ id }) => daemons.some((daemon) => daemon.id === id))
  assert.deepEqual(new Set(states.map(({ error }) => error)), new Set(['']))
  assert.deepEqual(daemons.map(termOf), terms, 'there was another election')
  for (const [at, { log }] of daemons.entries())
    for (const { name } of daemons) assert.doesNotMatch(log.slice(logged[at]), new RegExp(`${name} .*has failed`))
}

function drawn(seed: number): Conditions {
  const random = new Random(seed)
  const kind = random.pick(['disk', 'link', 'both'])
  return {
    syncMs: kind === 'link' ? 0 : Math.round(random.logUniform(200, 1000)),
    roundTripMs: kind === 'disk' ? 0 : Math.round(random.logUniform(500, 3000)),
    count: 1 + random.below(3)
  }
}

const cases: readonly Conditions[] = [
  { syncMs: 1000, roundTripMs: 0, count: 3 },
  { syncMs: 0, roundTripMs: 3000, count: 1 },
  { syncMs: 1000, roundTripMs: 3000, count: 3 },
  ...Array.from({ length: tier === 'release' ? 20 : 0 }, (_, at) => drawn(1 + at))
]

beforeEach(freeEndedSimulations)

describe('three servers', () => {
  for (const [seed, conditions] of cases.entries())
    it(`work, replace a killed leader, and take it back, with ${JSON.stringify(conditions)}`, async () => {
      await simulate(seed, async () => {
        const daemons = await bootstrapCluster(3)
        try {
          await leaderOf(daemons)
          slowDown(daemons, conditions)
          await assertSettles(daemons)
          const leader = await leaderOf(daemons)
          await leader.stop('SIGKILL')
          await assertSettles(daemons.filter((daemon) => daemon !== leader))
          leader.start()
          await assertSettles(daemons)
        } catch (error) {
          throw new Error(`${error}\n${daemons.map(({ name, log }) => `--- ${name}\n${log}`).join('\n')}`)
        }
      })
    })

  it('hand the leadership to a server with a slow disk if they are asked to, while they take changes', async () => {
    await simulate(Number(process.env.QUORATE_SEED ?? 1), async () => {
      const daemons = await bootstrapCluster(3)
      const leader = await leaderOf(daemons)
      const slow = daemons.find((daemon) => daemon !== leader)!
      slowDown([slow], { syncMs: 1000, roundTripMs: 0, count: 1 })
      await useAll(daemons)
      // The cluster learns that the disk is slow only from a write that has ended.
      await until('the slow server has synced its log', async () =>
        (await statusOf(leader)).every(({ durableIndex, lastIndex }) => durableIndex === lastIndex)
      )
      const [{ code, stdout }] = await Promise.all([leader.ctl('peers', 'transfer', slow.name), useAll(daemons)])
      assert.equal(code, 0, stdout)
      assert.match(slow.log, new RegExp(`role=leader term=${termOf(leader)}`))
      // The second request reaches a new leader that has not heard from the slow server yet.
      for (const { name } of [leader, slow]) {
        const { code, stdout } = await leader.ctl('peers', 'transfer', name)
        assert.equal(code, 0, stdout)
      }
    })
  })

  it('have a doctor that names the slow disk and the slow link', async () => {
    await simulate(1, async () => {
      const daemons = await bootstrapCluster(3)
      const findings = async () =>
        (await daemons[0]!.ctl('doctor')).stdout.match(/^(?:warning +speed|PROBLEM links) .*/gm) ?? []
      assert.deepEqual(await findings(), [])
      machineOf(daemons[1]!).syncMs = 1000
      machineOf(daemons[2]!).delayMs = 750
      await assertSettles(daemons)
      const found = (await findings()).join('\n')
      assert.doesNotMatch(found, /small packets/)
      assert.deepEqual(found.match(/disk of \w+/g), ['disk of peer2'])
      assert.match(found, /a synced write takes \d{3,4} ms/)
      assert.equal(
        found.match(/between (?:peer3 and peer[12]|peer[12] and peer3) is slow: a round trip takes 150\d ms/g)?.length,
        2,
        found
      )
    })
  })

  for (const [signal, limitMs] of [
    ['SIGSTOP', 4000],
    ['SIGKILL', 300]
  ] as const)
    it(`on a fast network replace a leader within ${limitMs} ms after ${signal}`, async () => {
      await simulate(1, async () => {
        const daemons = await bootstrapCluster(3)
        const leader = await leaderOf(daemons)
        await useAll(daemons)
        const sinceMs = performance.now()
        process.kill(leader.pid!, signal)
        await daemons.find((daemon) => daemon !== leader)!.client.pin(inlineCid(++pinCount))
        assert.ok(performance.now() - sinceMs < limitMs, `${performance.now() - sinceMs} ms`)
      })
    })

  it('keep a leader that pauses for a short time, and still replace it at once if it is killed then', async () => {
    await simulate(1, async () => {
      const daemons = await bootstrapCluster(3)
      const leader = await leaderOf(daemons)
      const follower = daemons.find((daemon) => daemon !== leader)!
      const term = termOf(leader)
      process.kill(leader.pid!, 'SIGSTOP')
      await delay(1200)
      process.kill(leader.pid!, 'SIGCONT')
      await useAll(daemons)
      assert.equal(termOf(follower), term)
      const sinceMs = performance.now()
      process.kill(leader.pid!, 'SIGKILL')
      await follower.client.pin(inlineCid(++pinCount))
      assert.ok(performance.now() - sinceMs < 300, `${performance.now() - sinceMs} ms`)
    })
  })
})
