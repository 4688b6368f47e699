/** Small writes over long links, and an upload over a slow uplink, between network namespaces. `docs/benchmarks.md` describes the method. */

import { until } from '../../e2e/support/daemon.ts'
import { Bed, type Host, skipWithoutHosts, skipWithoutSlowLinks } from '../../e2e/support/hosts.ts'
import { INVITATION } from '../../e2e/support/manual.ts'
import { secondsOf } from '../cluster/measures.ts'
import { printCell, textOf, verdict } from '../cluster/rows.ts'
import { median, withSpread } from '../support/statistics.ts'
import { FILE_BYTES, PATIENCE_MS, type UploadsInit } from '../uploads/copies.ts'

const ROUND_TRIP_MS = 80
const GOAL_ROUND_TRIPS = 4
const GOAL_PERCENT = 125

/** Starts a cluster, which the first host leads. With `roundTripMs`, all hosts are that far from each other. */
async function startHosts(bed: Bed, count: number, roundTripMs = 0): Promise<Host[]> {
  const hosts: Host[] = []
  for (let at = 1; at <= count; at++) {
    const network = roundTripMs > 0 ? `site${at}` : 'middle'
    hosts.push(await bed.host(`peer${at}`, { [network]: `10.0.0.${at}/24` }))
    if (roundTripMs > 0) await bed.slowLink(network, 'middle', roundTripMs / 4)
  }
  const [first, ...others] = hosts as [Host, ...Host[]]
  await first.run('quorate-service init')
  await first.start('quorate-service daemon').ready()
  for (const host of others)
    await host.start(`quorate-service join ${INVITATION.exec(await first.run('quorate-ctl peers invite'))![0]}`).ready()
  await until('the IPFS nodes are connected', async () => {
    const graph = await first.json<{ ipfs_links: Record<string, unknown[]> }>('http://127.0.0.1:9094/health/graph')
    return Object.values(graph.ipfs_links).filter((links) => links.length >= count - 1).length === count
  })
  return hosts
}

export async function runFarWritesBench({
  short,
  files = short ? 3 : 40,
  bytes = FILE_BYTES
}: UploadsInit): Promise<void> {
  console.log(`far-writes: files/write of ${bytes} bytes, between three peers that are ${ROUND_TRIP_MS} ms apart`)
  const missing = await skipWithoutSlowLinks()
  if (missing !== false) return console.log(`  not measured: ${missing}`)
  await using open = new AsyncDisposableStack()
  const bed = open.adopt(await Bed.create(), (made) => made.close())
  const [leader, follower] = (await startHosts(bed, 3, ROUND_TRIP_MS)) as [Host, Host]
  const timesOf = async (host: Host, command: string, count: number): Promise<number[]> => {
    const lines = await host.run(`set -e; for at in $(seq ${count}); do ${command}; done`, { timeoutMs: PATIENCE_MS })
    return lines
      .trim()
      .split('\n')
      .map((seconds) => 1000 * Number(seconds))
  }
  // The refusal of a connection to a closed port takes one round trip.
  const trips = await timesOf(follower, `curl -s -w '%{time_total}\\n' http://${leader.address}:1 || true`, 9)
  printCell('round trip', textOf(trips, 'ms'))
  for (const [role, host] of Object.entries({ leader, follower })) {
    const url = `"http://127.0.0.1:9095/api/v0/files/write?arg=/${role}-$at&create=true"`
    const write = `head -c ${bytes} /dev/urandom > file; curl -fsS -w '%{time_total}\\n' -F file=@file ${url}`
    const counts = (await timesOf(host, write, files)).map((ms) => ms / median(trips))
    const goal = `goal ${GOAL_ROUND_TRIPS}: ${verdict(median(counts) <= GOAL_ROUND_TRIPS)}`
    printCell(`at the ${role}`, `${withSpread(counts, 1)} round trips, ${goal}`)
  }
}

export async function runUplinkBench(init: UploadsInit): Promise<void> {
  const { short, runs = short ? 1 : 3, bytes = short ? 2e6 : 50e6, copies = 3 } = init
  console.log(`uplink: ${bytes / 1e6} MB for ${copies} copies, from a peer that sends 40 Mbit/s`)
  if (skipWithoutHosts !== false) return console.log(`  not measured: ${skipWithoutHosts}`)
  await using open = new AsyncDisposableStack()
  const bed = open.adopt(await Bed.create(), (made) => made.close())
  const sender = (await startHosts(bed, copies)).at(-1)!
  await sender.run('tc qdisc add dev eth0 root tbf rate 40mbit burst 32kb latency 400ms')
  const sentBytes = async () => Number(/Sent (\d+) bytes/.exec(await sender.run('tc -s qdisc show dev eth0'))![1])
  const [shares, times]: [number[], number[]] = [[], []]
  while (times.length < runs) {
    await sender.run(`head -c ${bytes} /dev/urandom > file`)
    const before = await sentBytes()
    times.push(await secondsOf(() => sender.run('quorate-ctl add --quieter --wait file', { timeoutMs: PATIENCE_MS })))
    shares.push((100 * ((await sentBytes()) - before)) / bytes)
  }
  printCell('until all peers hold it', textOf(times, 's'))
  const goal = `goal ${GOAL_PERCENT}: ${verdict(median(shares) <= GOAL_PERCENT)}`
  printCell('sent, with all headers', `${withSpread(shares, 0)} % of the file, ${goal}`)
}
