/** A simulated cluster keeps taking writes if the links of its leader lose large packets, and `doctor` names them. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { beforeEach, it } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { freeEndedSimulations } from '../../platform/memory.ts'
import { loseLargePackets, machineOf, simulate } from '../../platform/simulate.ts'
import { inlineCid } from '../support/content.ts'
import { bootstrapCluster, type Daemon, until } from '../support/daemon.ts'
import { leaderOf } from '../support/leader.ts'

const seed = Number(process.env.QUORATE_SEED ?? 1)
let pinCount = 0

/** The entry of this pin does not fit into one packet. */
const pinLarge = ({ client }: Daemon): Promise<unknown> =>
  client.pin(inlineCid(++pinCount), { metadata: { a: 'a'.repeat(900), b: 'b'.repeat(900) } })

async function writeAll(daemon: Daemon): Promise<void> {
  await pinLarge(daemon)
  await Array.fromAsync(daemon.client.add([{ path: 'file', content: randomBytes(20_000) }]))
  await daemon.client.files.write(`/${daemon.name}`, randomBytes(20_000), { create: true, truncate: true })
}

const leads = ({ log }: Daemon): boolean => [...log.matchAll(/role=(\S+) term=/g)].at(-1)?.[1] === 'leader'

/** Runs `test` with a leader that has the highest priority, and two other servers. */
const withCluster = (test: (leader: Daemon, others: Daemon[]) => Promise<void>): Promise<unknown> =>
  simulate(seed, async () => {
    const daemons = await bootstrapCluster(3)
    try {
      const [first, ...others] = daemons as [Daemon, ...Daemon[]]
      await first.stop()
      first.start([], { CLUSTER_RAFT_PRIORITY: '4' })
      await until('the server with the highest priority leads', async () => (await leaderOf(daemons)) === first)
      for (const daemon of daemons) await writeAll(daemon)
      await test(first, others)
    } catch (error) {
      throw new Error(`${error}\n${daemons.map(({ name, log }) => `--- ${name}\n${log}`).join('\n')}`, { cause: error })
    }
  })

beforeEach(freeEndedSimulations)

for (const direction of ['both', 'out', 'in'] as const)
  it(`a leader that loses large packets (${direction}) gives way until its link is repaired`, async () => {
    await withCluster(async (bad, others) => {
      const repair = loseLargePackets(machineOf(bad), others.map(machineOf), direction)
      // A write at the leader makes its log the longest. It cannot succeed if the next leader does not get it.
      const own = direction === 'in' ? undefined : pinLarge(bad).then(() => assert.fail('it has succeeded'), String)
      for (let round = 0; round < 3; round++) {
        for (const daemon of others) await writeAll(daemon)
        assert.ok(!leads(bad))
        await delay(3000)
      }
      assert.doesNotMatch((await own) ?? '', /3 of 3 voters reachable/)
      for (const daemon of [others[0]!, bad]) {
        const { stdout } = await daemon.ctl('doctor')
        assert.match(stdout, /^PROBLEM links +the links of peer1 to peer2,? (and )?peer3 pass only small packets/m)
        assert.doesNotMatch(stdout, /cluster\.secret|lost-majority|peers rm/)
      }
      assert.ok(!leads(bad))
      if (direction !== 'both') return
      repair()
      await until('the repaired server leads again', () => leads(bad), 180_000)
      await writeAll(bad)
    })
  })

it('a cluster in which all links lose large packets has a leader soon after their repair', async () => {
  await withCluster(async (leader, others) => {
    const machines = [leader, ...others].map(machineOf)
    const repairs = machines.map((machine) => loseLargePackets(machine, machines))
    await assert.rejects(pinLarge(leader), /Only small packets pass between this peer and peer[23], peer[23]/)
    for (const repair of repairs) repair()
    await until('a large write succeeds', () => pinLarge(leader), 45_000)
  })
})
