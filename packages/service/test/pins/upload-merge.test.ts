/** An upload never weakens a pin, even if the pin changes while the upload's command is on its way. */

import assert from 'node:assert/strict'
import { it, type TestContext } from 'node:test'
import { defaultPinOptions, type Pin, type PinOptions } from '@quorate/client/api'
import { SAFE_DEFAULTS_LEVEL } from '../../src/state/feature-levels.ts'
import { PARTS_UNTIL } from '../../src/state/pins/marks.ts'
import { testCid } from '../state/fixtures.ts'
import { fileOf, HOUR_MS, MiB, openServer, PEERS } from './single-server.ts'

const cid = testCid(100)
const copies = (count: number) => ({ replicationFactorMin: count, replicationFactorMax: count })
const options = (more: Partial<PinOptions>): PinOptions => ({ ...defaultPinOptions, ...more })
const STRONG = options({ name: 'mine', metadata: { team: 'web' }, ...copies(2), userAllocations: PEERS.slice(2) })
const WEAK = options({ name: 'file', expireAtMs: Date.now() + HOUR_MS, ...copies(1) })
const summary = (pin: Pin | undefined) => [pin?.name, pin?.metadata, pin?.replicationFactorMin, pin?.expireAtMs]
const KEPT = ['mine', { team: 'web' }, 2, undefined]

async function open(t: TestContext, level = SAFE_DEFAULTS_LEVEL) {
  const server = await openServer(t)
  server.raft.level = level
  return server
}

for (const level of [SAFE_DEFAULTS_LEVEL - 1, SAFE_DEFAULTS_LEVEL])
  it(`keeps the options, the protection and the holders at level ${level}`, async (t) => {
    const { pins } = await open(t, level)
    await pins.pin(cid, { ...STRONG, protected: true, metadata: { team: 'web', [PARTS_UNTIL]: 'soon' } })
    const pin = await pins.pin(cid, WEAK, { upload: 'keep-name' })
    assert.deepEqual([summary(pin), pin.protected, pin.allocations], [KEPT, true, PEERS.slice(2)])
    const everywhere = await pins.pin(cid, { ...WEAK, ...copies(-1) }, { upload: 'rename' })
    assert.deepEqual([summary(everywhere), everywhere.allocations], [['file', { team: 'web' }, -1, undefined], []])
    assert.equal((await pins.pin(cid, WEAK, { upload: 'keep-name' })).replicationFactorMax, -1)
  })

it('keeps a change that is committed after the upload has read the pin', async (t) => {
  const { pins, raft } = await open(t)
  await pins.pin(cid, WEAK)
  const { propose } = raft
  raft.propose = async (...call) => {
    raft.propose = propose
    await pins.pin(cid, STRONG)
    return await propose(...call)
  }
  const pin = await pins.pin(cid, WEAK, { upload: 'keep-name' })
  assert.deepEqual([summary(pin), pin.allocations], [KEPT, PEERS.slice(2)])
})

it('replaces holders that the allocator has passed over', async (t) => {
  const { pins } = await open(t)
  await pins.pin(cid, STRONG)
  // This test's allocator prefers the peers of the request, as a real one does if the holders are down.
  const pin = await pins.pin(cid, { ...WEAK, userAllocations: PEERS.slice(0, 2) }, { upload: 'keep-name' })
  assert.deepEqual([summary(pin), pin.allocations], [KEPT, PEERS.slice(0, 2)])
})

it('refuses one replication factor that contradicts the other, instead of resetting the other', async (t) => {
  const { pins } = await open(t)
  await pins.pin(cid, options({ replicationFactorMin: 3, replicationFactorMax: 4 }))
  const change = (max: number) =>
    pins.pin(cid, options({ replicationFactorMax: max }), { stated: ['replicationFactorMax'] })
  await assert.rejects(change(2), /larger than max: 3 > 2/)
  assert.equal((await change(3)).replicationFactorMin, 3)
})

it('gives new shards the copies of the old ones, and lets a request change a sharded root', async (t) => {
  const server = await open(t)
  const root = await server.addSharded(fileOf(6), { name: 'mine', metadata: { team: 'web' }, ...copies(2) })
  await server.addSharded(fileOf(6), { ...WEAK, name: '', shardSizeBytes: MiB })
  const shards = async () => (await server.list()).filter(({ type }) => type === 'shard-pin')
  assert.deepEqual(summary(await server.pins.get(root)), KEPT)
  assert.deepEqual(
    (await shards()).map(({ allocations }) => allocations.length),
    [2, 2]
  )
  const pin = await server.pins.pin(root, options(copies(1)), {
    stated: ['replicationFactorMin', 'replicationFactorMax']
  })
  assert.deepEqual([pin.type, summary(pin)], ['meta-pin', ['mine', { team: 'web' }, 1, undefined]])
  assert.deepEqual(
    (await shards()).map(({ replicationFactorMax }) => replicationFactorMax),
    [1, 1]
  )
})
