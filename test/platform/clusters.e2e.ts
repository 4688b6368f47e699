/** Whole clusters on the simulated platform, started with the same helpers as real daemons. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { inlineCid } from '../e2e/support/content.ts'
import { bootstrapCluster, type Daemon, until } from '../e2e/support/daemon.ts'
import { machineOf, simulate, suspendAll } from './simulate.ts'

it('takes another course with another seed', async () => {
  const start = async (seed: number) => (await simulate(seed, () => bootstrapCluster(1))).trace
  const traces = [await start(1), await start(2), await start(1)]
  assert.equal(traces[2], traces[0])
  assert.notEqual(traces[1], traces[0])
})

it('elects a new leader if nobody hears the old one, and lets a pin expire a month later', async () => {
  await simulate(1, async () => {
    const [leader, ...others] = (await bootstrapCluster(3)) as [Daemon, Daemon, Daemon]
    const { client } = others[0]
    const { unreachable } = machineOf(leader)
    for (const other of others) unreachable.add(machineOf(other))
    const expireAtMs = Date.now() + 30 * 86_400_000
    await until('the others accept a pin', () => client.pin(inlineCid(1), { expireAtMs }))
    assert.ok(others.some(({ log }) => log.includes('cluster leadership acquired')))
    await assert.rejects(leader.client.allocation(inlineCid(1)))
    unreachable.clear()
    await until('the old leader has the pin', () => leader.client.allocation(inlineCid(1)))
    suspendAll(31 * 86_400_000)
    const pins = () => Array.fromAsync(client.allocations({ consistency: 'linearizable' }))
    await until('the pin has expired', async () => (await pins()).length === 0, 600_000)
  })
})
