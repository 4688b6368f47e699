/**
 * Each peer is behind a router with 10 Mbit/s and a queue of 2 s. Large transfers must leave room for consensus and for small uploads. The tier
 * `release` sends 100 MB.
 */

import assert from 'node:assert/strict'
import { describe, it, type TestContext } from 'node:test'
import { until } from '../support/daemon.ts'
import { Bed, type Host, skipWithoutHosts } from '../support/hosts.ts'
import { INVITATION } from '../support/manual.ts'
import { tier } from '../support/tier.ts'

const LINK_BYTES_PER_S = 10e6 / 8
const HOMES = [0, 1, 2, 3]
const timeoutMs = 600_000

/** The queue is in the router. TCP would notice one on the host itself, and keep it short. */
async function home(bed: Bed, at: number): Promise<Host> {
  const network = `home${at}`
  const router = await bed.host(`router${at}`, { [network]: `10.1.${at}.1/24`, internet: `10.2.0.${at + 1}/24` })
  const routes = HOMES.filter((to) => to !== at).map((to) => `ip route add 10.1.${to}.0/24 via 10.2.0.${to + 1}`)
  const queues = [0, 1].map((eth) => `tc qdisc add dev eth${eth} root tbf rate 10mbit burst 32kb latency 2s`)
  await router.run(['echo 1 > /proc/sys/net/ipv4/ip_forward', ...routes, ...queues].join(' && '))
  const host = await bed.host(`peer${at}`, { [network]: `10.1.${at}.2/24` }, { gateway: router })
  // Unlike BBR, this algorithm fills every queue, as the usual default does.
  await host.run('echo reno > /proc/sys/net/ipv4/tcp_congestion_control')
  return host
}

async function joinCluster(host: Host, member: Host): Promise<void> {
  const [invitation] = INVITATION.exec(await member.run('quorate-ctl peers invite'))!
  await host.start(`quorate-service join ${invitation}`).ready()
}

const elections = (hosts: readonly Host[]): string[] =>
  hosts.flatMap(({ daemon }) => daemon.log.match(/role=candidate.*/g) ?? [])

/** Sends small uploads to the hosts in turn while `transfer` runs. Neither may fail, and no host may campaign. */
async function beside(t: TestContext, hosts: readonly Host[], bytes: number, transfer: () => Promise<unknown>) {
  const [before, beganMs] = [elections(hosts), performance.now()]
  let tookMs: number | undefined
  let [count, slowestMs] = [0, 0]
  const addSmallFiles = async (): Promise<void> => {
    while (tookMs === undefined) {
      const sinceMs = performance.now()
      await hosts[count++ % hosts.length]!.run('head -c 10000 /dev/urandom > small && quorate-ctl add --wait small')
      slowestMs = Math.max(slowestMs, performance.now() - sinceMs)
    }
  }
  await Promise.all([addSmallFiles(), transfer().finally(() => (tookMs = performance.now() - beganMs))])
  const share = bytes / (tookMs! / 1000) / LINK_BYTES_PER_S
  t.diagnostic(
    `${Math.round(100 * share)} % of the link; the slowest of ${count} small uploads took ${Math.round(slowestMs)} ms`
  )
  assert.deepEqual(elections(hosts), before)
}

async function uploadAndFill(t: TestContext, bytes: number): Promise<void> {
  const bed = await Bed.of(t)
  const [newcomer, ...hosts] = await Promise.all(HOMES.map((at) => home(bed, at)))
  const first = hosts[0]!
  await first.run(`head -c ${bytes} /dev/urandom > large`)
  await first.run('quorate-service init')
  await first.start('quorate-service daemon').ready()
  for (const host of hosts.slice(1)) await joinCluster(host, first)

  let cid = ''
  await beside(t, hosts, 2 * bytes, async () => {
    cid = (await first.run('quorate-ctl add --quieter --wait large', { timeoutMs })).trim()
  })
  const isFilled = async (): Promise<boolean> =>
    t.signal.aborted || /PINNED/.test(await newcomer!.run(`quorate-ctl status --local ${cid}`))
  await beside(t, hosts, bytes, async () => {
    await joinCluster(newcomer!, first)
    await until('the new peer has the file', isFilled, timeoutMs, 1000)
  })
  assert.deepEqual(elections([newcomer!]), [])
}

describe('peers behind home links', { skip: skipWithoutHosts }, () => {
  it('stay available during an upload, and while they fill a new peer', (t) =>
    uploadAndFill(t, tier === 'release' ? 100e6 : 12e6))
})
