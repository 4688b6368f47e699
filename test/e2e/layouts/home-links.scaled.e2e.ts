/**
 * Each peer is behind a router with 10 Mbit/s and a queue of 2 s. Large transfers must leave room for consensus and for small uploads. The tier
 * `release` sends 100 MB, and also tries a cluster with a server of an earlier release.
 */

import assert from 'node:assert/strict'
import { mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import { describe, it, type TestContext } from 'node:test'
import { type Programs, until } from '../support/daemon.ts'
import { Bed, type Host, skipWithoutHosts } from '../support/hosts.ts'
import { INVITATION } from '../support/manual.ts'
import { buildRelease } from '../support/releases.ts'
import { tier } from '../support/tier.ts'

const LINK_BYTES_PER_S = 10e6 / 8
const HOMES = [0, 1, 2, 3]
const timeoutMs = 600_000

/** The queue is in the router. TCP would notice one on the host itself, and keep it short. */
async function home(bed: Bed, at: number, programs?: Programs): Promise<Host> {
  const network = `home${at}`
  const router = await bed.host(`router${at}`, { [network]: `10.1.${at}.1/24`, internet: `10.2.0.${at + 1}/24` })
  const routes = HOMES.filter((to) => to !== at).map((to) => `ip route add 10.1.${to}.0/24 via 10.2.0.${to + 1}`)
  const queues = [0, 1].map((eth) => `tc qdisc add dev eth${eth} root tbf rate 10mbit burst 32kb latency 2s`)
  await router.run(['echo 1 > /proc/sys/net/ipv4/ip_forward', ...routes, ...queues].join(' && '))
  const host = await bed.host(
    `peer${at}`,
    { [network]: `10.1.${at}.2/24` },
    { gateway: router, ...(programs && { programs }) }
  )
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

/** Sends small uploads to `users` in turn while `transfer` runs. Neither may fail, and none of `hosts` may campaign. */
async function beside(
  t: TestContext,
  hosts: readonly Host[],
  users: readonly Host[],
  bytes: number,
  transfer: () => Promise<unknown>
) {
  const [before, beganMs] = [elections(hosts), performance.now()]
  let tookMs: number | undefined
  let [count, slowestMs] = [0, 0]
  const addSmallFiles = async (): Promise<void> => {
    while (tookMs === undefined) {
      const sinceMs = performance.now()
      await users[count++ % users.length]!.run('head -c 10000 /dev/urandom > small && quorate-ctl add --wait small')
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

async function uploadAndFill(t: TestContext, bytes: number, older?: (bed: Bed) => Promise<Programs>): Promise<void> {
  const bed = await Bed.of(t)
  const programs = await older?.(bed)
  const [newcomer, ...hosts] = await Promise.all(HOMES.map((at) => home(bed, at, at === 3 ? programs : undefined)))
  const first = hosts[0]!
  // An earlier release can only begin a cluster, because a later one would raise the feature level.
  const founder = older === undefined ? first : hosts.at(-1)!
  await first.run(`head -c ${bytes} /dev/urandom > large`)
  await founder.run('quorate-service init')
  await founder.start('quorate-service daemon').ready()
  for (const host of hosts) if (host !== founder) await joinCluster(host, founder)
  // An earlier release fills its own link with copies, and its own commands then fail at their fixed timeouts.
  const users = founder === first ? hosts : hosts.slice(0, -1)
  await until('this release leads', () => users.some(({ daemon }) => daemon.log.includes('role=leader')), 120_000)

  let cid = ''
  await beside(t, hosts, users, 2 * bytes, async () => {
    cid = (await first.run('quorate-ctl add --quieter --wait large', { timeoutMs })).trim()
  })
  const isFilled = async (): Promise<boolean> =>
    t.signal.aborted || /PINNED/.test(await newcomer!.run(`quorate-ctl status --local ${cid}`))
  await beside(t, hosts, users, bytes, async () => {
    await joinCluster(newcomer!, first)
    await until('the new peer has the file', isFilled, timeoutMs, 1000)
  })
  assert.deepEqual(elections([newcomer!]), [])
}

describe('peers behind home links', { skip: skipWithoutHosts }, () => {
  it('stay available during an upload, and while they fill a new peer', (t) =>
    uploadAndFill(t, tier === 'release' ? 100e6 : 12e6))

  if (tier === 'release')
    it('do so in a cluster that an earlier release has begun', (t) =>
      uploadAndFill(t, 30e6, async (bed) => {
        await mkdir(join(bed.folder, 'release'))
        return buildRelease(join(bed.folder, 'release'), 'eeab3a66')
      }))
})
