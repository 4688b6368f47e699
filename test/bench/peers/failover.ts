/**
 * Measures how long writes fail when the leader crashes, hangs, or transfers leadership. There are three complete
 * peers. A client on each of the two followers makes one write after the other. A gap is the longest time in which a
 * client gets no acknowledgement, from the last one before the fault until each client has written again. If a peer
 * answers a write with an error, it counts as refused.
 *
 * The benchmark also prints the longest times without an acknowledgement in the half second before each fault, and in
 * the half second after each gap. They show the usual delays of the disk and the machine, and whether a second
 * interruption follows.
 *
 *   node --conditions=quorate-source test/bench/peers/failover.ts [--short]
 *
 * - kill: `kill -9` of the leader's process. It is restarted, and catches up before the next fault.
 * - stop: SIGSTOP of the leader's process, for longer than the gap. Its connections stay open, but it does not answer.
 * - transfer: leadership is transferred, as for maintenance.
 * - idle stop: SIGSTOP of the leader of an idle cluster, which sends fewer heartbeats. The clients begin at the fault.
 *
 * `test/bench/run.ts` calls `runFailoverBench`.
 *
 * The clients pause for 2 ms between writes, and never retry. Election timeouts are random, so the longest gap varies
 * much more between runs than the median does. The goals are a p50 of 150 ms and a p99 of 400 ms after `kill -9`, a p99
 * of 5 s after SIGSTOP, also while idle, and a p99 of 50 ms for a transfer.
 */

import { setTimeout as delay } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { bootstrapCluster, cleanUp, type Daemon, until } from '../../e2e/support/daemon.ts'
import { printMachine } from '../support/machine.ts'
import { printHistogram, quantile } from '../support/statistics.ts'
import { settledLeader } from './group.ts'
import { Writer } from './writer.ts'

export interface FailoverBenchOptions {
  /** @default 50 */
  readonly kills?: number
  /** @default 20 */
  readonly stops?: number
  /** @default 100 */
  readonly transfers?: number
}

export const shortFailover: FailoverBenchOptions = { kills: 2, stops: 1, transfers: 3 }

/** The time of writing before a fault. */
const STEADY_MS = 500
/** The time of writing after it, in which a second interruption would show. */
const AFTER_MS = 500
/** The longest time for which a leader hangs. */
const HANG_MS = 10_000
/** After this long without writes, the peers have slowed their ticks down. */
const IDLE_MS = 4000
const BOUNDS_MS = [25, 50, 100, 150, 200, 300, 400, 600, 800, 1000, 1500, 2000, 3000]

interface Round {
  readonly gapMs: number
  readonly beforeMs: number
  readonly afterMs: number
  readonly refusals: readonly string[]
}

/** The goals, in ms. */
interface Goals {
  readonly p50Ms?: number
  readonly p99Ms: number
}

export async function runFailoverBench(options: FailoverBenchOptions = {}): Promise<void> {
  const { kills = 50, stops = 20, transfers = 100 } = options
  console.log('failover: three whole peers, a client at each that does not lead; time without an acknowledged write')
  const daemons = await bootstrapCluster(3)
  try {
    await printMachine(daemons[0]!.folder)
    report('kill -9 of the leader', await rounds(kills, daemons, kill), { p50Ms: 150, p99Ms: 400 })
    report('SIGSTOP of the leader', await rounds(stops, daemons, hang), { p99Ms: 5000 })
    report('planned transfer', await rounds(transfers, daemons, transfer), { p99Ms: 50 })
    const idleGaps: number[] = []
    while (idleGaps.length < stops) idleGaps.push(await idleRound(daemons))
    if (stops > 0) console.log(`  SIGSTOP of an idle leader, ${stops} times: ${spread(idleGaps)}; goal: p99 5000 ms`)
    for (const daemon of daemons) await daemon.stop()
  } finally {
    await cleanUp(daemons)
  }
}

/** Causes a fault of the leader. @returns a function that ends it after the measurement */
type Fault = (leader: Daemon) => Promise<() => Promise<unknown>>

const kill: Fault = async (leader) => {
  process.kill(leader.pid!, 'SIGKILL')
  return async () => {
    await leader.stop('SIGKILL')
    await leader.start().ready()
  }
}

const hang: Fault = async (leader) => {
  const pid = leader.pid!
  process.kill(pid, 'SIGSTOP')
  return async () => process.kill(pid, 'SIGCONT')
}

const transfer: Fault = async (leader) => {
  await leader.client.peersTransfer()
  return async () => undefined
}

async function rounds(count: number, daemons: readonly Daemon[], fault: Fault): Promise<readonly Round[]> {
  const done: Round[] = []
  while (done.length < count) done.push(await round(daemons, fault))
  return done
}

async function round(daemons: readonly Daemon[], fault: Fault): Promise<Round> {
  const leader = await settledLeader(daemons)
  const writers = daemons.filter((daemon) => daemon !== leader).map((daemon) => new Writer(daemon))
  let repair = async (): Promise<unknown> => undefined
  try {
    await delay(STEADY_MS)
    const faultMs = performance.now()
    repair = await fault(leader)
    // An acknowledged write that began after the fault shows that there is a leader.
    await until(
      'both clients write again',
      () => writers.every(({ acks }) => (acks.at(-1)?.fromMs ?? 0) > faultMs),
      HANG_MS
    )
    await delay(AFTER_MS)
    await Promise.all(writers.map((writer) => writer.stop()))
    return { ...longestGaps(writers, faultMs), refusals: writers.flatMap(({ refusals }) => refusals) }
  } finally {
    await repair()
    await Promise.all(writers.map((writer) => writer.stop()))
  }
}

/** @returns the time from the fault until the first acknowledged write */
async function idleRound(daemons: readonly Daemon[]): Promise<number> {
  const leader = await settledLeader(daemons)
  await delay(IDLE_MS)
  const faultMs = performance.now()
  const repair = await hang(leader)
  const writers = daemons.filter((daemon) => daemon !== leader).map((daemon) => new Writer(daemon))
  try {
    await until('both clients write', () => writers.every(({ acks }) => acks.length > 0), HANG_MS)
    return Math.min(...writers.map(({ acks }) => acks[0]!.atMs)) - faultMs
  } finally {
    await repair()
    await Promise.all(writers.map((writer) => writer.stop()))
  }
}

function longestGaps(writers: readonly Writer[], faultMs: number): Omit<Round, 'refusals'> {
  const times = writers.flatMap(({ acks }) => acks.map(({ atMs }) => atMs)).sort((a, b) => a - b)
  const overMs = Math.max(...writers.map(({ acks }) => acks.find(({ fromMs }) => fromMs > faultMs)!.atMs))
  /** The longest gap that ends in this period. */
  const longest = (afterMs: number, untilMs: number): number =>
    Math.max(0, ...times.map((atMs, n) => (atMs > afterMs && atMs <= untilMs && n > 0 ? atMs - times[n - 1]! : 0)))
  return {
    beforeMs: longest(0, faultMs),
    gapMs: longest(faultMs, overMs),
    afterMs: longest(overMs, Number.POSITIVE_INFINITY)
  }
}

function report(what: string, all: readonly Round[], goals: Goals): void {
  if (all.length === 0) return
  const gaps = all.map(({ gapMs }) => gapMs)
  const refusals = all.flatMap((one) => one.refusals)
  const goal = goals.p50Ms === undefined ? '' : `p50 ${goals.p50Ms}, `
  console.log(`  ${what}, ${gaps.length} times: ${spread(gaps)}`)
  console.log(`  in the ${STEADY_MS} ms before: ${spread(all.map(({ beforeMs }) => beforeMs))}`)
  console.log(`  in the ${AFTER_MS} ms after: ${spread(all.map(({ afterMs }) => afterMs))}`)
  console.log(`  goal: ${goal}p99 ${goals.p99Ms} ms, no write refused; refused: ${refusals.length}`)
  for (const text of new Set(refusals)) console.log(`    ${text}`)
  printHistogram(gaps, BOUNDS_MS)
}

function spread(gapsMs: readonly number[]): string {
  const values = [0.5, 0.9, 0.99].map((q) => `p${q * 100} ${quantile(gapsMs, q).toFixed(0)}`)
  return `${values.join(', ')}, longest ${Math.max(...gapsMs).toFixed(0)} ms`
}

if (import.meta.main) {
  const { values } = parseArgs({ options: { short: { type: 'boolean' } } })
  await runFailoverBench(values.short === true ? shortFailover : {})
}
