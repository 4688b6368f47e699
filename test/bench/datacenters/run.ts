/**
 * Two datacenters of three servers, 80 ms from each other, of which the second mirrors the first: how soon it has each
 * pin while 1 % of the packets are lost, whether the first one notices when the second is cut off or killed, and how
 * long many pins take to catch up.
 *
 *   node --conditions=quorate-source test/bench/datacenters/run.ts [--short] [--only=lag,commits,catch-up]
 *
 * It needs the network of `sites.ts`. `test/bench/run.ts` calls `runDatacentersBench`.
 *
 * The goals are that 99 % of the pins are mirrored within 1 s, and that the p99 of commits rises by at most 10 % while
 * the mirror is cut off.
 */

import { setTimeout as delay } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import type { QuorateClient } from '@quorate/client'
import { inlineCid } from '../../e2e/support/content.ts'
import { until } from '../../e2e/support/daemon.ts'
import { bringLoopbackUp, enterSandbox, sandbox } from '../../nemesis/sandbox.ts'
import { printMachine } from '../support/machine.ts'
import { quantile } from '../support/statistics.ts'
import { Sites } from './sites.ts'
import { TwoDatacenters } from './two-datacenters.ts'

const PINS_PER_SECOND = 50
const LINK = { delayMs: 40, lossPercent: 0 }
const LOSSY = { delayMs: 40, lossPercent: 1 }

interface Sizes {
  readonly lagSeconds: number
  /** Each time with and without the other datacenter. */
  readonly commitRounds: number
  readonly commitSeconds: number
  readonly pins: number
}

const full: Sizes = { lagSeconds: 60, commitRounds: 4, commitSeconds: 10, pins: 100_000 }
const short: Sizes = { lagSeconds: 3, commitRounds: 1, commitSeconds: 1, pins: 500 }

/** Numbers for CIDs that were not used yet. */
let next = 0
const newCid = (): string => inlineCid(next++)

async function measureLag(datacenters: TwoDatacenters, { lagSeconds }: Sizes): Promise<void> {
  const { agent, sites } = datacenters
  const [here, there] = [agent('a1').client, agent('b1').client]
  await sites.set(LOSSY)
  // While the link is replaced, all packets are lost.
  await here.pin(newCid())
  await caughtUp(datacenters)
  const committedMs = new Map<string, number>()
  const copiedMs = new Map<string, number>()
  const stopping = new AbortController()
  const reading = (async () => {
    for await (const { event } of there.events({ types: ['pin'], signal: stopping.signal }))
      if (event.type === 'pin') copiedMs.set(event.pin.cid, performance.now())
  })().catch(() => undefined)
  const count = lagSeconds * PINS_PER_SECOND
  const writes: Promise<void>[] = []
  for (let i = 0; i < count; i++) {
    const cid = newCid()
    writes.push(here.pin(cid).then(() => void committedMs.set(cid, performance.now())))
    await delay(1000 / PINS_PER_SECOND)
  }
  await Promise.all(writes)
  await until('all pins are copied', () => [...committedMs.keys()].every((cid) => copiedMs.has(cid)))
  stopping.abort()
  await reading
  const lagsMs = [...committedMs].map(([cid, atMs]) => Math.max(0, copiedMs.get(cid)! - atMs))
  const inTime = lagsMs.filter((ms) => ms <= 1000).length / count
  console.log(
    `  ${count} pins, ${PINS_PER_SECOND} a second, 1 % loss; committed in the second datacenter after the first: ${times(lagsMs)}; within 1 s: ${(100 * inTime).toFixed(2)} %`
  )
  await sites.set(LINK)
}

const times = (ms: readonly number[]): string =>
  `p50 ${quantile(ms, 0.5).toFixed(1)}, p99 ${quantile(ms, 0.99).toFixed(1)}, longest ${Math.max(...ms).toFixed(0)} ms`

/** One write after the other. */
async function commits(client: QuorateClient, seconds: number): Promise<number[]> {
  const tookMs: number[] = []
  const endMs = performance.now() + 1000 * seconds
  while (performance.now() < endMs) {
    const beganMs = performance.now()
    await client.pin(newCid())
    tookMs.push(performance.now() - beganMs)
  }
  return tookMs
}

async function measureCommits(datacenters: TwoDatacenters, { commitRounds, commitSeconds }: Sizes): Promise<void> {
  const { sites, agent } = datacenters
  const { client } = agent('a1')
  const connected: number[] = []
  const cut: number[] = []
  await commits(client, commitSeconds)
  for (let round = 0; round < commitRounds; round++) {
    connected.push(...(await commits(client, commitSeconds)))
    await sites.cut()
    cut.push(...(await commits(client, commitSeconds)))
    await sites.restore()
    await caughtUp(datacenters)
  }
  await datacenters.kill(datacenters.in('dc2'))
  const killed = await commits(client, commitRounds * commitSeconds)
  const p99 = quantile(connected, 0.99)
  const change = (ms: readonly number[]): string => `${(100 * (quantile(ms, 0.99) / p99 - 1)).toFixed(0)} %`
  console.log(
    `  commits in the first datacenter, ${connected.length} while the second is connected: ${times(connected)}`
  )
  console.log(`  ${cut.length} while it is cut off: ${times(cut)}; p99 ${change(cut)}`)
  console.log(`  ${killed.length} from the moment it is killed: ${times(killed)}; p99 ${change(killed)}`)
  await datacenters.start(datacenters.in('dc2').filter(({ isServer }) => isServer))
  await caughtUp(datacenters)
}

async function caughtUp({ agent }: TwoDatacenters): Promise<void> {
  const [here, there] = [agent('a1').client, agent('b1').client]
  const count = async (client: QuorateClient): Promise<number> => (await client.statusCount({ local: true })).pins
  await until('the mirror has caught up', async () => (await count(here)) === (await count(there)), 1_800_000, 100)
}

async function measureCatchUp(datacenters: TwoDatacenters, { pins }: Sizes): Promise<void> {
  const { sites, agent } = datacenters
  const { client } = agent('a1')
  const pinned = Array.from({ length: pins }, newCid)
  const seconds = async (work: () => Promise<void>): Promise<string> => {
    const beganMs = performance.now()
    await work()
    return `${((performance.now() - beganMs) / 1000).toFixed(1)} s`
  }
  const pinAll = async (cids: readonly string[]): Promise<void> => {
    for await (const { error } of client.pinMany(cids.map((cid) => ({ cid })))) if (error !== '') throw new Error(error)
  }
  const first = await seconds(async () => {
    await pinAll(pinned)
    await caughtUp(datacenters)
  })
  console.log(`  ${pins} pins, until both datacenters have them: ${first}`)
  await sites.cut()
  const removed = pinned.splice(0, pins / 2)
  await Promise.all(
    Array.from({ length: 64 }, async () => {
      for (let cid = removed.pop(); cid !== undefined; cid = removed.pop()) await client.unpin(cid)
    })
  )
  const added = Array.from({ length: pins / 2 }, newCid)
  await pinAll(added)
  await sites.restore()
  const there = agent('b1').client
  const last = pinned.at(-1)!
  const again = await seconds(async () => {
    await until('the new pins are copied', async () => (await there.allocation(added.at(-1)!)).pin, 1_800_000, 100)
    await until('the mirror is complete', () => isSame(client, there), 1_800_000, 1000)
  })
  await there.allocation(last)
  console.log(`  after a cut in which half of them were replaced by others: ${again}`)
}

/** Whether both datacenters have the same pins. */
async function isSame(here: QuorateClient, there: QuorateClient): Promise<boolean> {
  const [{ pins }, { pins: copies }] = await Promise.all([
    here.statusCount({ local: true }),
    there.statusCount({ local: true })
  ])
  if (pins !== copies) return false
  const theirs = there.allocations()
  for await (const { cid } of here.allocations()) if ((await theirs.next()).value?.cid !== cid) return false
  return true
}

const measures = { lag: measureLag, commits: measureCommits, 'catch-up': measureCatchUp }

/** Runs itself again in a sandbox. */
export async function runDatacentersBench(isShort: boolean): Promise<void> {
  await enterSandbox(import.meta.filename, isShort ? ['--short'] : [])
}

async function runInside(names: readonly string[], sizes: Sizes): Promise<void> {
  console.log('datacenters: two of three servers each, 80 ms from each other; the second mirrors the first')
  const env = (datacenter: string): NodeJS.ProcessEnv => ({
    CLUSTER_REPLICATIONFACTORMIN: '1',
    CLUSTER_REPLICATIONFACTORMAX: '1',
    CLUSTER_MIRRORS: datacenter === 'dc2' ? 'dc1' : ''
  })
  const datacenters = await TwoDatacenters.create({ servers: 3, link: LINK, env })
  try {
    await printMachine(process.env.TMPDIR ?? '/tmp')
    await datacenters.start(datacenters.agents.filter(({ isServer }) => isServer))
    await datacenters.ctl('a1', 'join', '--wan', datacenters.agent('b1').machine.host)
    await datacenters.agent('a1').client.pin(newCid())
    await caughtUp(datacenters)
    for (const [name, measure] of Object.entries(measures)) if (names.includes(name)) await measure(datacenters, sizes)
  } finally {
    await datacenters.close()
  }
}

if (import.meta.main) {
  const { values } = parseArgs({ options: { short: { type: 'boolean' }, only: { type: 'string' } } })
  const inside = sandbox()
  if (inside === undefined) process.exit(await enterSandbox(import.meta.filename, process.argv.slice(2)))
  const missing = inside.missing ?? (await bringLoopbackUp().then(() => Sites.missing()))
  if (missing !== undefined) console.log(`datacenters: not measured, because ${missing}`)
  else await runInside(values.only?.split(',') ?? Object.keys(measures), values.short === true ? short : full)
  process.exit()
}
