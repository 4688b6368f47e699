/** Deadlines follow the cluster's clock: one server is 3 hours slow, one is 3 hours fast, and so are two clients. Removed content is kept for 2 hours. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { after, before, describe, it } from '../../platform/suite.ts'
import { absentCid, allocationsOf, rawCid, readContent, untilStatus } from '../support/content.ts'
import { cleanUp, type Daemon, initPeers, until } from '../support/daemon.ts'
import { leaderOf } from '../support/leader.ts'
import { skewedClock } from '../support/skewed-clock.ts'

const HOUR_MS = 3_600_000
const SKEWS_MS = [0, -3, 3, -3, 3].map((hours) => hours * HOUR_MS)

let peers: readonly Daemon[] = []
let right: Daemon
let slow: Daemon
let fast: Daemon
const clockOf = (peer: Daemon): NodeJS.ProcessEnv => skewedClock(SKEWS_MS[peers.indexOf(peer)]!)

before(async () => {
  const env = { CLUSTER_KEEPREMOVED: '2h', CLUSTER_STATESYNCINTERVAL: '500ms' }
  peers = await initPeers(5, { env })
  ;[right, slow, fast] = peers as [Daemon, Daemon, Daemon]
  await right.start().ready()
  for (const peer of [slow, fast]) await peer.start(['--bootstrap', right.address], clockOf(peer)).ready()
  const asClient = (peer: Daemon) =>
    peer.start(['--bootstrap', right.address], { ...clockOf(peer), CLUSTER_ROLE: 'client' })
  await Promise.all(peers.slice(3).map((peer) => asClient(peer).ready()))
})
after(() => cleanUp(peers))

function assertInHours(timeMs: number | undefined, hours: number, at: Daemon): void {
  const actual = (timeMs! - Date.now()) / HOUR_MS
  assert.ok(Math.abs(actual - hours) < 0.05, `at ${at.name}: in ${actual} hours instead of ${hours}`)
}

async function add(holders = peers): Promise<{ cid: string; content: Buffer }> {
  const content = randomBytes(1000)
  await Array.fromAsync(right.client.add([{ path: 'file', content }], { cidVersion: 1, rawLeaves: true }))
  await untilStatus(holders, rawCid(content), 'pinned')
  return { cid: rawCid(content), content }
}

async function pinExpiringIn(at: Daemon, duration: string): Promise<string> {
  const cid = absentCid()
  const response = await fetch(`${at.api}/pins/${cid}?expire-in=${duration}`, { method: 'POST' })
  assert.equal(response.status, 200, await response.text())
  return cid
}

async function keptUntil(cid: string, at: Daemon): Promise<number | undefined> {
  return (await Array.fromAsync(at.client.removedPins({ cids: [cid] })))[0]!.keptUntilMs
}

async function lead(peer: Daemon): Promise<void> {
  await until(`${peer.name} leads`, async () => {
    if ((await leaderOf([right, slow, fast])) === peer) return true
    await right.ctl('peers', 'transfer', peer.id)
    return false
  })
}

describe('a cluster with wrong clocks', () => {
  it('keeps removed content on every peer, whichever peer takes the unpin and whichever leads', async () => {
    for (const leader of [slow, fast]) {
      await lead(leader)
      const files = []
      for (const peer of peers) {
        const file = await add()
        await peer.client.unpin(file.cid)
        await untilStatus(peers, file.cid, 'unpinned')
        assertInHours(await keptUntil(file.cid, peer), 2, peer)
        files.push(file)
      }
      const { peerMap } = await right.client.repoGc()
      for (const { id, name } of peers) assert.deepEqual([peerMap[id]!.error, peerMap[id]!.keys], ['', []], name)
      for (const { cid, content } of files) assert.deepEqual(await readContent(fast, cid), content)
    }
  })

  it('counts expire-in from the time of the cluster, and dates the pin by it', async () => {
    for (const peer of peers) {
      const { pin } = await peer.client.allocation(await pinExpiringIn(peer, '1h'))
      assertInHours(pin.expireAtMs, 1, peer)
      assertInHours(pin.timestampMs, 0, peer)
    }
  })

  it('refuses exactly the expiries that are in the past', async () => {
    for (const peer of peers) {
      await peer.client.pin(absentCid(), { expireAtMs: Date.now() + HOUR_MS })
      await assert.rejects(peer.client.pin(absentCid(), { expireAtMs: Date.now() - HOUR_MS }), /before current time/)
    }
  })

  it('ends a pin at its expiry, and no other, under a slow and a fast leader', async () => {
    const lasting = await pinExpiringIn(right, '1h')
    for (const leader of [slow, fast]) {
      await lead(leader)
      const cid = await pinExpiringIn(right, '1s')
      await until('the pin has expired', async () => !(await allocationsOf(right)).has(cid), 20_000)
      assert.ok((await allocationsOf(right)).has(lasting))
    }
  })

  it('gives an upload URL the same lifetime at every peer, and accepts it at every other', async () => {
    for (const [at, peer] of peers.entries()) {
      const { url, expireAtMs } = await peer.client.uploadUrl({ expireAtMs: Date.now() + HOUR_MS })
      assertInHours(expireAtMs, 1, peer)
      const other = peers[(at + 1) % peers.length]!
      const { pathname, search } = new URL(url, peer.api)
      const response = await fetch(other.api + pathname + search, { method: 'POST', body: new Blob([randomBytes(10)]) })
      assert.equal(response.status, 200, `at ${other.name}: ${await response.text()}`)
    }
  })

  it('sets no deadline by the clock of a server that has started alone, and keeps content while only two clocks are known', async () => {
    const { cid } = await add()
    await Promise.all(peers.map((peer) => peer.stop()))
    slow.start([], clockOf(slow))
    await until('the server answers from its own state', () => slow.client.allocation(cid))
    const refused = await fetch(`${slow.api}/pins/${absentCid()}?expire-in=1h`, { method: 'POST' })
    assert.equal(refused.status, 503)
    assert.match(await refused.text(), /has not compared its clock/)
    // It waits for a leader.
    const unpinned = slow.client.unpin(cid)
    await Promise.all([right.start().ready(), unpinned])
    assertInHours(await keptUntil(cid, slow), 2, slow)
  })
})
