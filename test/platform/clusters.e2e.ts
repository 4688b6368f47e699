/** Whole clusters on the simulated platform, started with the same helpers as real daemons. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { inlineCid } from '../e2e/support/content.ts'
import { bootstrapCluster, type Daemon, until } from '../e2e/support/daemon.ts'
import { parseScript } from '../model/script.ts'
import { SimulatedRunner } from '../model/simulated/runner.ts'
import { machineOf, simulate, suspendAll } from './simulate.ts'

it('repeats a sequence of the model test exactly, and takes another course with another seed', async () => {
  const runner = new SimulatedRunner(60_000)
  const steps =
    'add item=a blackout; tree-write item=ab amid=mute victim=2 for=300; add item=tiny amid=slow-disk; rm item=a'
  const traces = []
  for (const seed of [1, 2, 1]) {
    const { verdict, message, logs, trace } = await runner.run(parseScript(`cluster peers=2 seed=${seed}; ${steps}`))
    assert.equal(verdict, 'passed', `${message}\n${logs}`)
    traces.push(trace)
  }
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
