/** Sharded content together with the trash, expiry, protection, backups and upgrades. */

import assert from 'node:assert/strict'
import { describe, it, type TestContext } from 'node:test'
import { encode } from '@ipld/dag-cbor'
import { defaultPinOptions, type Pin } from '@quorate/client/api'
import { CID } from 'multiformats/cid'
import { listShards } from '../../../src/pins/shards/shard-list.ts'
import { encodeOperation } from '../../../src/state/log/ops.ts'
import { encodePin } from '../../../src/state/pins/pin-codec.ts'
import { testCid, testPin } from '../../state/fixtures.ts'
import { fileOf, HOUR_MS, openServer, type SingleServer } from '../single-server.ts'

/** Returns a server with the same pins, committed by the command of releases without claims. */
async function withoutClaims(t: TestContext, source: SingleServer, change = (pin: Pin) => pin): Promise<SingleServer> {
  const server = await openServer(t)
  for (const [cid, bytes] of source.blocks) server.blocks.set(cid, bytes)
  const pins = (await source.list()).map((pin) => encodePin(change(pin)))
  await server.raft.propose(encodeOperation({ kind: 'batch', pins, unpins: [] }))
  return server
}

async function shardsOf({ state, blocks }: SingleServer, cid: string): Promise<string[]> {
  const connector = { getBlock: async (block: string) => blocks.get(block)! }
  return (await listShards((await state.get(cid))!, { state, connector }, {})).shards.map((shard) => shard.cid)
}

async function assertOnly(server: SingleServer, cids: readonly string[]): Promise<void> {
  assert.deepEqual((await server.pinned()).sort(), [...new Set(cids)].sort())
}

const restore = async ({ trash }: SingleServer, cid: string): Promise<void> =>
  assert.deepEqual(
    (await Array.fromAsync(trash.restore({ cids: [cid] }))).flat().map(({ error }) => error),
    ['']
  )

/** Two roots that share their first shards. The old one has come back from the trash. */
async function shareShards(server: SingleServer) {
  const old = await server.addSharded(fileOf(10))
  const oldShards = await shardsOf(server, old)
  await server.pins.unpin(old)
  const grown = await server.addSharded(fileOf(14))
  await restore(server, old)
  const grownShards = await shardsOf(server, grown)
  assert.equal(oldShards[0], grownShards[0])
  return { old, oldShards, grown, grownShards }
}

for (const hasClaims of [true, false]) {
  const stored: typeof withoutClaims = hasClaims ? async (_t, source) => source : withoutClaims
  describe(`shards that were pinned ${hasClaims ? 'with' : 'without'} claims`, () => {
    for (const removed of ['old', 'grown'] as const) {
      it(`stay for the other root when the ${removed} one is removed, and go with the last`, async (t) => {
        const source = await openServer(t)
        const shared = await shareShards(source)
        const server = await stored(t, source)
        const kept = removed === 'old' ? 'grown' : 'old'
        await server.pins.unpin(shared[removed])
        await server.sweep(2 * HOUR_MS)
        await assertOnly(server, [shared[kept], ...shared[`${kept}Shards`]])
        await server.pins.unpin(shared[kept])
        await assertOnly(server, [])
      })
    }

    it('name all their roots, and cannot be removed while one is pinned', async (t) => {
      const source = await openServer(t)
      const { old, grown, oldShards } = await shareShards(source)
      const server = await stored(t, source)
      const roots = (await server.claimants(oldShards[0]!)).filter((claimant) => claimant !== 'operators')
      assert.deepEqual(roots.sort(), [`root ${old}`, `root ${grown}`].sort())
      await server.pins.unpin(old)
      await assert.rejects(server.pins.unpin(oldShards[0]!), { message: new RegExp(`${grown} needs it`) })
    })

    it('expire with their root, unless that is protected', async (t) => {
      const source = await openServer(t)
      const expireAtMs = Date.now() + HOUR_MS
      const root = await source.addSharded(fileOf(10), { expireAtMs })
      const shards = (await source.list()).filter(({ cid }) => cid !== root)
      await source.pins.protect(root, true)
      // Releases without claims gave each shard the expiry of its root.
      const server = await stored(t, source, (pin) => ({ ...pin, expireAtMs }))
      await server.sweep(2 * HOUR_MS)
      await assertOnly(server, [root, ...shards.map(({ cid }) => cid)])
      await server.pins.protect(root, false)
      await server.sweep(2 * HOUR_MS)
      await assertOnly(server, [])
    })

    it('of a protected root stay when it is added again with an expiry', async (t) => {
      const source = await openServer(t)
      const root = await source.addSharded(fileOf(10), { protected: true })
      const server = await stored(t, source)
      await server.addSharded(fileOf(10), { expireAtMs: Date.now() + HOUR_MS })
      await server.sweep(48 * HOUR_MS)
      assert.equal((await server.pinned()).length, 4)
      await assertOnly(server, [root, ...(await shardsOf(server, root))])
    })

    it('go an hour after their upload if their root is gone, because it is committed after them', async (t) => {
      const source = await openServer(t)
      const root = await source.addSharded(fileOf(10))
      const server = await stored(t, source)
      // The server is killed before it removes the shards.
      await server.consensus.logUnpin(root)
      await server.sweep(0)
      assert.equal((await server.pinned()).length, 3)
      await server.sweep(2 * HOUR_MS)
      await assertOnly(server, [])
    })
  })
}

describe('the shards of a root', () => {
  it('are its own after an edit at the beginning of the file, so that the old file can be restored', async (t) => {
    const server = await openServer(t)
    const old = await server.addSharded(fileOf(12))
    const shards = await shardsOf(server, old)
    await server.pins.unpin(old)
    const edited = await server.addSharded(fileOf([99, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12]))
    await restore(server, old)
    await server.pins.unpin(edited)
    assert.deepEqual(await shardsOf(server, old), shards)
    await assertOnly(server, [old, ...shards])
  })

  it('have the copies of the root that wants most, and fewer again without it', async (t) => {
    const server = await openServer(t)
    const old = await server.addSharded(fileOf(10), { replicationFactorMin: 3, replicationFactorMax: 3 })
    const [first] = await shardsOf(server, old)
    await server.pins.unpin(old)
    await server.addSharded(fileOf(14))
    const copies = async () => (await server.state.get(first!))?.allocations.length
    assert.equal(await copies(), 1)
    await restore(server, old)
    assert.equal(await copies(), 3)
    await server.pins.unpin(old)
    assert.equal(await copies(), 1)
  })

  it('stay in the trash when another root that has them is purged', async (t) => {
    const server = await openServer(t)
    const { old, oldShards, grown, grownShards } = await shareShards(server)
    for (const root of [old, grown]) await server.pins.unpin(root)
    await Array.fromAsync(server.trash.purge({ cids: [grown] }))
    const isKept = async (cid: string) => (await server.trash.lookUp(cid)).kept !== undefined
    for (const cid of [...oldShards, ...grownShards]) assert.equal(await isKept(cid), oldShards.includes(cid))
  })

  it('are claimed after a restore from a backup, whatever their marks say', async (t) => {
    const source = await openServer(t)
    const { old, oldShards, grown } = await shareShards(source)
    const saved = (await source.list()).map((pin): Pin => ({ ...pin, metadata: { 'shard-of': grown } }))
    const server = await openServer(t)
    for (const type of ['meta-pin', 'shard-pin']) {
      await server.backups.restorePins(
        saved.filter((pin) => pin.type === type),
        { signal: t.signal }
      )
      await server.sweep(0)
    }
    await server.pins.unpin(grown)
    await server.sweep(2 * HOUR_MS)
    await assertOnly(server, [old, ...oldShards])
  })

  it('must all be restored before the root leaves the trash', async (t) => {
    const server = await openServer(t)
    const root = await server.addSharded(fileOf(10))
    await server.pins.unpin(root)
    server.world.hasRoom = false
    const [outcome] = (await Array.fromAsync(server.trash.restore({ cids: [root] }))).flat()
    assert.match(outcome!.error, /cannot restore its shard \w+: no peer has room/)
    await assertOnly(server, [])
    server.world.hasRoom = true
    await restore(server, root)
  })

  it('wait for their root if an old backup restores them first', async (t) => {
    const source = await openServer(t)
    const root = await source.addSharded(fileOf(10))
    const saved = (await source.list()).map((pin) => ({ ...pin, timestampMs: 1000 }))
    const server = await openServer(t)
    await server.backups.restorePins(
      saved.filter(({ cid }) => cid !== root),
      { signal: t.signal }
    )
    await server.sweep(0)
    await assertOnly(server, await shardsOf(source, root))
  })

  it('are those of a backup if its own are lost', async (t) => {
    const source = await openServer(t)
    const root = await source.addSharded(fileOf(10))
    const server = await openServer(t)
    await server.consensus.logPin({ ...(await source.state.get(root))!, reference: testCid(1) })
    await server.backups.restorePins(await source.list(), { signal: t.signal })
    assert.deepEqual(await shardsOf(server, root), await shardsOf(source, root))
  })

  it('are not removed by a command that was made before the root came back', async (t) => {
    const server = await openServer(t)
    const root = await server.addSharded(fileOf(10))
    const shards = await shardsOf(server, root)
    await server.consensus.logUnpins(shards, { claimant: `root:${root}` })
    await server.consensus.logUnpins(shards, {})
    await assertOnly(server, [root, ...shards])
  })

  it('stay while a version needs the root, after its own pin has expired', async (t) => {
    const server = await openServer(t)
    const root = await server.addSharded(fileOf(10), { expireAtMs: Date.now() + HOUR_MS })
    for (const _time of [1, 2]) {
      await server.pins.pinMany([{ cid: root, options: defaultPinOptions }], { claimant: 'series:a' })
      await server.sweep(2 * HOUR_MS)
      assert.equal((await server.state.get(root))?.type, 'meta-pin')
      assert.equal((await server.pinned()).length, 4)
    }
  })
})

describe('the shards that IPFS Cluster has made', () => {
  const [root, shard, list] = [testCid(1), testCid(2), CID.createV1(0x71, CID.parse(testCid(3)).multihash).toString()]
  const imported = [
    testPin(1, { type: 'meta-pin', reference: list }),
    testPin(2, { type: 'shard-pin', maxDepth: 1, expireAtMs: 1000 }),
    testPin(3, { cid: list, type: 'clusterdag-pin', reference: root })
  ]

  it('stay while their root is pinned, also if its list cannot be read', async (t) => {
    const server = await openServer(t)
    await server.consensus.logPins(imported.map(encodePin))
    await server.sweep(2 * HOUR_MS)
    await assertOnly(server, [root, shard, list])
    server.blocks.set(list, encode({ 0: CID.parse(shard) }))
    await server.sweep(2 * HOUR_MS)
    for (const part of [shard, list])
      await assert.rejects(server.pins.unpin(part), { name: 'InvalidPinError', message: new RegExp(`${root} needs`) })
    await server.pins.unpin(root)
    await assertOnly(server, [])
  })

  it('can be removed without a root', async (t) => {
    const server = await openServer(t)
    await server.consensus.logPins([encodePin(imported[1]!)])
    assert.equal((await server.pins.unpin(shard)).cid, shard)
    await assertOnly(server, [])
  })
})

it('a root that is pinned again keeps its shards if their list cannot be read just then', async (t) => {
  const server = await openServer(t)
  const root = await server.addSharded(fileOf(10))
  const pin = (await server.state.get(root))!
  const former = await server.shards.prepare(pin, {})
  t.mock.method(server.state, 'withEntry', () => Promise.reject(new Error('the disk fails')))
  await server.shards.finish(root, former, {})
  t.mock.restoreAll()
  assert.equal(former.length, 3)
  await assertOnly(server, [root, ...former.map(({ cid }) => cid)])
})
