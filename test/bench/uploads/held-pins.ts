/**
 * Four peers that really hold many pins, with two copies of each. The phases are a start, two restarts, a collection,
 * the replacement of a dead peer's copies, the join of a new peer, and an idle hour beside a cluster without pins. Each
 * phase prints its figures at once, with the peak resident memory of each peer. Called by `../run.ts`.
 *
 * There are a million pins, so each peer holds half a million blocks of 128 bytes. The benchmark writes the data
 * folders directly, and checks the copies by their status and by reading random pins back. Resident memory includes
 * mapped files, which are mostly LevelDB tables. In the idle hour, a peer may use twice the processor time of a peer
 * without pins. `--pins` and `--idle-minutes` change the size. One restart follows SIGTERM, and the other `kill -9`.
 */

import assert from 'node:assert/strict'
import { randomInt } from 'node:crypto'
import { tmpdir } from 'node:os'
import { setTimeout as delay } from 'node:timers/promises'
import { cidOf, isGarbage } from '../../../packages/ipfs/test/bench/numbered-files.ts'
import { cleanUp, Daemon, freePort, secret, until } from '../../e2e/support/daemon.ts'
import { startQuorate } from '../cluster/quorate.ts'
import { post } from '../cluster/requests.ts'
import { settledLeader } from '../peers/group.ts'
import { PATIENCE_MS } from '../store/nodes.ts'
import { readBlock, rounded, secondsSince } from '../store/probes.ts'
import { printMachine } from '../support/machine.ts'
import { anonymousMib, cpuMsOf, cpuSeconds, peakResidentMb, resetPeak } from '../support/process.ts'
import { PEER_COUNT } from './copies.ts'
import { blockOf, fillCluster } from './fill-cluster.ts'

export const HELD_PINS_NAME = 'held-pins'

const GOAL_MB = 512
const GOAL_IDLE_RATIO = 2
const SAMPLED_PINS = 100
/** The work after a start is over by then. */
const REST_MS = 20_000
const POLL_MS = 250
/** A new peer gets the pins only from a snapshot (see `fill-cluster.ts`), so the log must not keep its first entries. */
export const SHORT_LOG = { CLUSTER_RAFT_TRAILINGLOGS: '0' }
/** A peer has shortened its log this long after it became ready. */
export const CHECKPOINT_MS = 65_000

interface HeldPinsInit {
  readonly short: boolean
  readonly pins: number | undefined
  readonly idleMinutes: number | undefined
  /** Ends the benchmark after the replacement has run for this long. The idle phase then comes before it. */
  readonly replaceSeconds: number | undefined
}

/** The running peers, and how many pins they have. */
interface Cluster {
  readonly pins: number
  readonly gateways: ReadonlyMap<Daemon, string>
  peers: readonly Daemon[]
}

const pidsOf = (peers: readonly Daemon[]): number[] => peers.map(({ pid }) => pid!)

/** Runs one phase, and prints the text that it returns with the memory of the peers. */
async function phase(name: string, cluster: Cluster, work: () => Promise<string>): Promise<void> {
  const result = await work()
  const pids = pidsOf(cluster.peers)
  const [peaks, anonymous] = [await Promise.all(pids.map(peakResidentMb)), await Promise.all(pids.map(anonymousMib))]
  const goal = `goal ${GOAL_MB}${Math.max(...peaks) > GOAL_MB ? ', MISSED' : ''}`
  console.log(`  ${name}: ${result}`)
  console.log(`    peak resident: ${peaks.join(', ')} MB (${goal}); anonymous at the end: ${anonymous.join(', ')} MiB`)
  await Promise.all(pids.map(resetPeak))
}

/** A peer counts its copies as pinned only after it has compared the pinset with its IPFS node. */
async function pinnedCount({ peers }: Cluster): Promise<number> {
  const counts = await Promise.all(peers.map(({ client }) => client.statusCount({ local: true })))
  return counts.reduce((sum, { copies }) => sum + (copies.pinned ?? 0), 0)
}

async function untilWhole(cluster: Cluster): Promise<void> {
  const isWhole = async (): Promise<boolean> => (await pinnedCount(cluster)) === 2 * cluster.pins
  await until('every pin has two copies', isWhole, PATIENCE_MS, POLL_MS)
}

/** Checks that random pins have two holders, each of which reports its copy and serves the right bytes. */
async function readBack({ peers, pins, gateways }: Cluster): Promise<void> {
  for (let sample = 0; sample < SAMPLED_PINS; sample++) {
    const block = blockOf(randomInt(pins))
    const cid = cidOf(block).toString()
    const { peerMap } = await peers[0]!.client.status(cid)
    const holders = peers.filter(({ id }) => peerMap[id]?.status === 'pinned')
    assert.equal(holders.length, 2, `the copies of ${cid}`)
    for (const holder of holders) await readBlock({ gateway: gateways.get(holder)! }, block)
  }
}

async function start(cluster: Cluster, daemons: readonly Daemon[], args: readonly string[] = []): Promise<string> {
  const startMs = performance.now()
  await Promise.all(daemons.map((daemon) => daemon.start(args, SHORT_LOG).ready(PATIENCE_MS)))
  const readySeconds = secondsSince(startMs)
  await untilWhole(cluster)
  const cpu = rounded((await cpuMsOf(pidsOf(daemons))) / 1000 / daemons.length)
  return `READY after ${readySeconds} s, the status is right after ${secondsSince(startMs)} s and ${cpu} s of processor time`
}

async function collect(cluster: Cluster): Promise<string> {
  const daemon = cluster.peers[1]!
  const [startMs, cpuBefore] = [performance.now(), await cpuSeconds(daemon.pid!)]
  const answer = JSON.parse(await post(`${daemon.api}/ipfs/gc?local=true`)) as {
    peer_map: Record<string, { keys?: unknown[] | null; error?: string }>
  }
  const { keys, error } = answer.peer_map[daemon.id]!
  const garbage = Array.from({ length: cluster.pins }, (_, number) => number).filter(isGarbage).length
  assert.equal(keys?.length ?? 0, garbage, `the number of deleted blocks. ${error}`)
  const cpu = rounded((await cpuSeconds(daemon.pid!)) - cpuBefore)
  return `${garbage} blocks deleted in ${secondsSince(startMs)} s, with ${cpu} s of processor time`
}

async function replace(cluster: Cluster, limitSeconds = Number.POSITIVE_INFINITY): Promise<string> {
  const dead = cluster.peers.at(-1)!
  cluster.peers = cluster.peers.slice(0, -1)
  await dead.stop('SIGKILL')
  const left = await pinnedCount(cluster)
  const lost = 2 * cluster.pins - left
  const [startMs, cpuBeforeMs] = [performance.now(), await cpuMsOf(pidsOf(cluster.peers))]
  await cluster.peers[0]!.client.peerRemove(dead.id)
  let replaced = 0
  const isOver = async (): Promise<boolean> => {
    replaced = (await pinnedCount(cluster)) - left
    return replaced === lost || secondsSince(startMs) >= limitSeconds
  }
  await until('the lost copies are replaced', isOver, PATIENCE_MS, POLL_MS)
  const seconds = secondsSince(startMs)
  const cpuMs = rounded(((await cpuMsOf(pidsOf(cluster.peers))) - cpuBeforeMs) / replaced)
  return `${replaced} of ${lost} copies in ${seconds} s, ${rounded(replaced / seconds)} a second, ${cpuMs} ms of processor time each`
}

async function idle(cluster: Cluster, restMs: number, idleMs: number): Promise<string> {
  await using stops = new AsyncDisposableStack()
  const empty = stops.adopt(await startQuorate({ count: PEER_COUNT }), (peers) => peers.stop())
  await delay(restMs)
  const pids = [...pidsOf(cluster.peers), ...empty.pids()]
  const before = await Promise.all(pids.map(cpuSeconds))
  await delay(idleMs)
  const percents = (await Promise.all(pids.map(cpuSeconds))).map((now, at) => (1e5 * (now - before[at]!)) / idleMs)
  const [held, none] = [percents.slice(0, PEER_COUNT), percents.slice(PEER_COUNT)]
  const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0)
  const ratio = sum(held) / sum(none)
  const goal = `goal ${GOAL_IDLE_RATIO}${ratio > GOAL_IDLE_RATIO ? ', MISSED' : ''}`
  const [heldText, noneText] = [held, none].map((values) => values.map(rounded).join(', '))
  return `${heldText} % of a core, and ${noneText} % without pins: ${rounded(ratio)} times as much (${goal})`
}

export async function runHeldPinsBench(init: HeldPinsInit): Promise<void> {
  const { short, pins = short ? 2_000 : 1_000_000, idleMinutes = short ? 0.05 : 60, replaceSeconds } = init
  console.log(`${HELD_PINS_NAME}: ${PEER_COUNT} peers hold ${pins} pins with two copies`)
  await printMachine(tmpdir())
  await using stops = new AsyncDisposableStack()
  const gateways = new Map<Daemon, string>()
  stops.defer(() => cleanUp([...gateways.keys()]))
  const clusterSecret = secret()
  for (let at = 1; at <= PEER_COUNT + 1; at++) {
    const port = await freePort()
    const env = { CLUSTER_SECRET: clusterSecret, CLUSTER_GATEWAY_HTTPLISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${port}` }
    gateways.set(await Daemon.init({ name: `peer${at}`, env }), `http://127.0.0.1:${port}`)
  }
  const daemons = [...gateways.keys()]
  const [first, newcomer] = [daemons[0]!, daemons.at(-1)!]
  const cluster: Cluster = { pins, gateways, peers: daemons.slice(0, PEER_COUNT) }

  const setUpMs = performance.now()
  for (const daemon of cluster.peers) await daemon.start(daemon === first ? [] : ['--bootstrap', first.address]).ready()
  await settledLeader(cluster.peers)
  await Promise.all(cluster.peers.map((daemon) => daemon.stop()))
  await fillCluster(cluster.peers, pins)
  console.log(`  the set-up took ${secondsSince(setUpMs)} s`)

  await phase('start of all peers', cluster, () => start(cluster, cluster.peers))
  const logIsShortAtMs = performance.now() + CHECKPOINT_MS
  // The first peer is to lead. It refuses if it does so already.
  await first.client.peersTransfer(first.id).catch(() => undefined)
  for (const signal of ['SIGTERM', 'SIGKILL'] as const) {
    const daemon = cluster.peers[2]!
    await daemon.stop(signal)
    await phase(`restart of ${daemon.name} after ${signal}`, cluster, () => start(cluster, [daemon]))
  }
  await phase('collection on peer2', cluster, () => collect(cluster))
  await readBack(cluster)
  const runIdle = (): Promise<void> =>
    phase(`idle for ${idleMinutes} min`, cluster, () => idle(cluster, short ? 0 : REST_MS, idleMinutes * 60_000))
  if (replaceSeconds !== undefined) await runIdle()
  await phase('replacing peer4', cluster, () => replace(cluster, replaceSeconds))
  if (replaceSeconds !== undefined) return
  await readBack(cluster)

  await delay(Math.max(0, logIsShortAtMs - performance.now()))
  cluster.peers = [...cluster.peers, newcomer]
  await phase(`join of ${newcomer.name}`, cluster, async () => {
    const startMs = performance.now()
    await newcomer.start(['--bootstrap', first.address]).ready(PATIENCE_MS)
    await settledLeader(cluster.peers, PATIENCE_MS)
    assert.equal((await newcomer.client.statusCount({ local: true })).pins, pins, 'the pins of the new peer')
    return `it votes after ${secondsSince(startMs)} s`
  })
  await runIdle()
  await untilWhole(cluster)
  await readBack(cluster)
}
