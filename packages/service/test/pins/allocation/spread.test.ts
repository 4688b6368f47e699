/** Simulates four servers that allocate at the same time, while their disk reports arrive late and out of step. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { Pin } from '@quorate/client/api'
import * as fc from 'fast-check'
import { createDiskInformer } from '../../../src/cluster/monitor/informers/disk.ts'
import { measured } from '../../../src/cluster/monitor/informers/measured.ts'
import { MetricStore } from '../../../src/cluster/monitor/metric-store.ts'
import { Candidates } from '../../../src/pins/allocation/candidates.ts'
import { testPin } from '../../state/fixtures.ts'

const PEERS = ['a', 'b', 'c', 'd']
const GB = 1e9
const REPORT_INTERVAL_MS = 15_000
const SEEDS = [1, 2]

const DEFAULTS = {
  pins: 1500,
  bytes: 10_000,
  copies: 2,
  atOnce: 16,
  perSecond: 100,
  /** The peers that get the requests, in turn. */
  receivers: PEERS,
  /** The server that allocates, as it does for clients. If this is empty, the receiver allocates. */
  server: '',
  isUpload: true,
  /** How many of its newest copies each peer still has to fetch. */
  backlog: 0,
  /** Whether all peers write to one disk, whose free space other programs change too. */
  isShared: false,
  limits: PEERS.map(() => 10 * GB),
  groups: PEERS.map(() => 'default'),
  metric: 'freespace'
}
type Load = Partial<typeof DEFAULTS>

async function simulate(load: Load, seed: number) {
  const settings = { ...DEFAULTS, ...load }
  const { pins, bytes, copies, atOnce, perSecond, receivers, server, isUpload } = settings
  const { backlog, isShared, limits, groups, metric } = settings
  const draws = await fc.sample(fc.noBias(fc.nat(999)), { seed, numRuns: 100 })
  let drawn = 0
  const random = (): number => draws[drawn++ % draws.length]! / 1000
  const clock = { nowMs: 1, now: () => clock.nowMs, elapsed: () => clock.nowMs }
  const monitor = new MetricStore({ members: () => PEERS, clock })
  const connected = new Set(PEERS)
  const parts = { monitor, members: () => PEERS, connected: () => connected, isAlive: () => true, now: clock.now }
  const peers = PEERS.map((id, at) => ({
    id,
    at,
    candidates: new Candidates(parts, ['tag:group', metric]),
    held: 0,
    usedBytes: 0,
    reportAtMs: random() * REPORT_INTERVAL_MS
  }))
  const peerOf = (id: string) => peers[PEERS.indexOf(id)]!
  const report = async ({ id, at, held, usedBytes: finalBytes }: (typeof peers)[number]): Promise<void> => {
    const queued = Math.min(held, backlog)
    const usedBytes = finalBytes - queued * bytes
    const sharedFree = 60 * GB - peers.reduce((sum, peer) => sum + peer.usedBytes, 0) - Math.round(random() * 0.2 * GB)
    const stat = { repoSizeBytes: usedBytes, storageMaxBytes: isShared ? usedBytes + sharedFree : limits[at]! }
    const init = { metricTtlMs: 2 * REPORT_INTERVAL_MS, metricType: 'freespace' } as const
    const disk = await createDiskInformer(
      { repoStat: async () => stat },
      () => ({ pinned: held - queued, pin_queued: queued }),
      init
    ).measure()
    for (const one of [...disk, { ...measured('tag:group', groups[at]!), partitionable: true }])
      monitor.put(id, one, init.metricTtlMs)
  }
  for (const peer of peers) await report(peer)

  const pin = testPin(0, { replicationFactorMin: copies, replicationFactorMax: copies })
  const running: (() => Pin)[] = []
  const pinned: Pin[] = []
  let heldByReceiver = 0
  for (let number = 0; pinned.length < pins; number++) {
    clock.nowMs += 1000 / perSecond
    for (const peer of peers.filter(({ reportAtMs }) => reportAtMs <= clock.nowMs)) {
      peer.reportAtMs += REPORT_INTERVAL_MS
      await report(peer)
    }
    const receiver = receivers[number % receivers.length]!
    const { candidates } = peerOf(server || receiver)
    const request = { pin, existing: undefined, userAllocations: [] }
    const planned = candidates.allocate({ ...request, ...(isUpload && { receiver }) })
    running.push(() => {
      // An upload allocates a second time when it pins its root, and its receiver stores the blocks in any case.
      const allocations = isUpload ? candidates.allocate({ ...request, userAllocations: planned }) : planned
      for (const id of new Set(isUpload ? [receiver, ...allocations] : allocations)) peerOf(id).usedBytes += bytes
      for (const id of allocations) peerOf(id).held++
      if (allocations.includes(receiver)) heldByReceiver++
      return { ...pin, allocations }
    })
    if (running.length < atOnce) continue
    pinned.push(running.shift()!())
    for (const peer of peers) peer.candidates.onChange({ type: 'pin', pin: pinned.at(-1)! })
  }
  const held = peers.map((peer) => peer.held)
  return { held, share: (PEERS.length * Math.max(...held)) / (pins * copies), local: heldByReceiver / pins }
}

describe('the spread of copies over four equal peers', () => {
  const loads: readonly Load[] = [
    {},
    { pins: 100 },
    { pins: 20_000, perSecond: 300 },
    { atOnce: 1, perSecond: 40 },
    { atOnce: 64, perSecond: 500 },
    { copies: 1 },
    { copies: 3 },
    { bytes: 100 },
    { bytes: 1_000_000, perSecond: 50 },
    { bytes: 20_000_000, pins: 200, perSecond: 3, atOnce: 4 },
    { isUpload: false, atOnce: 64, perSecond: 1000 },
    { isUpload: false, backlog: 300 },
    { server: 'a' },
    { isShared: true },
    { isShared: true, bytes: 1_000_000, perSecond: 50 },
    { groups: ['w', 'x', 'y', 'z'] },
    { groups: ['x', 'x', 'y', 'y'] },
    { metric: 'reposize' }
  ]
  for (const load of loads) {
    it(`gives no peer more than 1.2 times its share with ${JSON.stringify(load)}`, async () => {
      for (const receivers of [PEERS, ['b']]) {
        for (const seed of (load.pins ?? 0) > DEFAULTS.pins ? [1] : SEEDS) {
          const { share, held } = await simulate({ ...load, receivers }, seed)
          assert.ok(share <= 1.2, `seed ${seed}, requests to ${receivers}: the peers hold ${held}`)
        }
      }
    })
  }

  it('makes the receiver a holder of nearly every upload, if the uploads are sent to all peers', async () => {
    for (const load of [{}, { copies: 1 }, { atOnce: 1 }, { server: 'a' }, { isShared: true }]) {
      const { local } = await simulate(load, 1)
      assert.ok(local > 0.9, `${JSON.stringify(load)}: ${local}`)
    }
  })
})

describe('peers that are not equal', () => {
  it('get copies by their free space, whichever peer receives the uploads', async () => {
    const limits = [10 * GB, 12 * GB, 10 * GB, 20 * GB]
    for (const receivers of [PEERS, ['a']])
      assert.deepEqual((await simulate({ limits, receivers }, 1)).held, [0, 1500, 0, 1500])
  })

  it('get one copy in each group, and a single copy goes to the group with the most space', async () => {
    const groups = ['x', 'x', 'x', 'y']
    assert.equal((await simulate({ groups, receivers: ['a'] }, 1)).held[3], 1500)
    assert.equal((await simulate({ groups, receivers: ['d'], copies: 1 }, 1)).held[3], 0)
  })
})
