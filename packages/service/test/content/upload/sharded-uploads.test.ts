/** Uploads that are spread over several peers, with an IPFS node in memory. */

import assert from 'node:assert/strict'
import { describe, it, type TestContext } from 'node:test'
import { defaultAddOptions, defaultPinOptions } from '@quorate/client/api'
import type { IpfsBlock } from '@quorate/ipfs'
import { DAG_CBOR, DAG_PB, linksOf, parseCid, RAW } from '@quorate/ipfs/dag'
import { CID } from 'multiformats/cid'
import { archiveOf } from '../../../../ipfs/src/kubo/car-batch.ts'
import { node, randomBlock, streamOf } from '../../../../ipfs/test/blocks.ts'
import { SHARD_SWITCH_LEVEL } from '../../../src/state/feature-levels.ts'
import { encodePin } from '../../../src/state/pins/pin-codec.ts'
import { fileOf as file, openServer, type SingleServer } from '../../pins/single-server.ts'

/** The first one of each upload first. */
const shardsOf = async ({ list }: SingleServer) =>
  (await list()).filter(({ type }) => type === 'shard-pin').sort((a, b) => a.name.localeCompare(b.name))

describe('a sharded upload', () => {
  it('has a pin for each shard, which lists its blocks, and a root that references them', async (t) => {
    const cluster = await openServer(t)
    const cid = await cluster.addSharded(file(10))
    const root = (await cluster.state.get(cid))!
    assert.equal(root.type, 'meta-pin')
    const shards = await shardsOf(cluster)
    assert.deepEqual(
      shards.map(({ name }) => name),
      ['big-shard-0', 'big-shard-1', 'big-shard-2']
    )
    assert.deepEqual(
      [root.reference, ...shards.map(({ reference }) => reference)],
      [shards[2]!.cid, undefined, shards[0]!.cid, shards[1]!.cid]
    )
    const listed = shards.flatMap((shard) => linksOf(parseCid(shard.cid), cluster.blocks.get(shard.cid)!))
    const stored = [...cluster.blocks.keys()].map(parseCid).filter(({ code }) => code !== DAG_CBOR)
    // The links are raw, also those to a block with links: a peer that pins a shard must not fetch the others.
    assert.ok(stored.some(({ code }) => code === DAG_PB))
    assert.deepEqual(
      listed.map(String).sort(),
      stored.map(({ multihash }) => CID.createV1(RAW, multihash).toString()).sort()
    )
    assert.equal(cluster.world.held, 0)
  })

  it('expires with its root, which has no shards left when it is removed', async (t) => {
    const cluster = await openServer(t)
    const cid = await cluster.addSharded(file(10))
    assert.deepEqual(new Set((await shardsOf(cluster)).map(({ expireAtMs }) => expireAtMs)), new Set([undefined]))
    await cluster.pins.unpin(cid)
    assert.equal(cluster.state.count(), 0)
  })

  it('that fails leaves shards that expire, and continues with them when it is repeated', async (t) => {
    const cluster = await openServer(t)
    await assert.rejects(cluster.addSharded(file(9, new Error('connection lost'))), /connection lost/)
    const kept = (await shardsOf(cluster)).map(({ cid }) => cid)
    assert.equal(kept.length, 2)
    assert.ok((await shardsOf(cluster)).every(({ expireAtMs }) => expireAtMs! > Date.now()))
    assert.equal(cluster.world.held, 0)
    await cluster.addSharded(file(10))
    assert.deepEqual((await shardsOf(cluster)).map(({ cid }) => cid).slice(0, 2), kept)
    assert.equal((await shardsOf(cluster)).length, 3)
  })

  it('shares no shard with another root, so that each can be removed alone', async (t) => {
    const cluster = await openServer(t)
    const [one, other] = [await cluster.addSharded(file(10)), await cluster.addSharded(file(9))]
    assert.equal((await shardsOf(cluster)).length, 6)
    await cluster.pins.unpin(one)
    assert.ok((await shardsOf(cluster)).every(({ metadata }) => metadata['shard-of'] === other))
    assert.equal((await shardsOf(cluster)).length, 3)
  })

  it('of the same content again replaces the shards', async (t) => {
    const cluster = await openServer(t)
    const cid = await cluster.addSharded(file(8))
    const old = await shardsOf(cluster)
    await cluster.addSharded(file(8))
    for (const shard of old) assert.equal(await cluster.state.get(shard.cid), undefined)
    assert.deepEqual(
      (await shardsOf(cluster)).map(({ metadata }) => metadata['shard-of']),
      old.map(() => cid)
    )
  })

  it('of a CAR file has a root only if all blocks below the root are in the file', async (t) => {
    const [present, missing] = [randomBlock(), randomBlock()]
    const complete = node([present])
    const incomplete = node([complete, missing])
    const cluster = await openServer(t)
    // The first block is the root.
    const add = (...blocks: IpfsBlock[]) => cluster.addSharded(streamOf([archiveOf(blocks)]), { format: 'car' })
    await assert.rejects(add(incomplete, complete, present), {
      message: `the CAR file is not complete: it lacks block ${missing.cid}`
    })
    assert.equal(await cluster.state.get(incomplete.cid), undefined)
    // Blocks that do not belong to the root may lack others.
    assert.equal(await add(complete, incomplete, present), complete.cid)
  })

  it('has a single root, because the shards are removed with it', async (t) => {
    const cluster = await openServer(t)
    async function* upload() {
      for (const path of ['a', 'b']) yield { path, type: 'file' as const, content: file(2) }
    }
    const added = async () => {
      for await (const _output of cluster.uploads.add(upload(), { ...defaultAddOptions, shard: true }, {}));
    }
    await assert.rejects(added(), { message: /^shard=true needs a single file or directory/ })
    assert.equal(cluster.state.count(), 0)
  })

  it('fails if no peer has a copy of a shard', async (t) => {
    const cluster = await openServer(t)
    cluster.world.waitForCopies = () => Promise.reject(new Error('no peer has it'))
    await assert.rejects(cluster.addSharded(file(5)), { message: 'no peer has it' })
    assert.equal(cluster.world.held, 0)
  })
})

it('gives stored content new shards, with requests that a client can send to a server', async (t) => {
  const server = await openServer(t)
  const cid = await server.addSharded(file(6), { replicationFactorMin: 2, replicationFactorMax: 2 })
  const before = (await server.pins.get(cid))!
  const { mock } = t.mock.method(server.pins, 'pinMany')
  await server.uploads.addStored(before, { ...defaultPinOptions, defaultName: () => 'file' }, {})
  for (const call of mock.calls) assert.doesNotThrow(() => structuredClone(call.arguments[0]))
  const after = (await server.pins.get(cid))!
  assert.notEqual(after.reference, before.reference)
  assert.deepEqual([after.type, after.name, after.replicationFactorMin], ['meta-pin', 'big', 2])
  assert.equal(server.world.held, 0)
})

describe('the repair of lost shards', () => {
  /** Returns a server with sharded content whose last list of blocks is lost. */
  async function withLostShard(t: TestContext) {
    const server = await openServer(t)
    server.raft.level = SHARD_SWITCH_LEVEL
    const cid = await server.addSharded(file(6))
    const lost = (await server.pins.get(cid))!.reference!
    server.blocks.delete(lost)
    return { server, cid, lost }
  }

  it('changes no claim, and gives the operators none', async (t) => {
    const { server, cid } = await withLostShard(t)
    const repair = async (): Promise<void> => {
      const before = (await server.state.claims(cid))!
      server.blocks.delete(before.pin.reference!)
      await server.uploads.mend(cid, {})
      const { pin, claims } = (await server.state.claims(cid))!
      const { reference } = pin
      assert.notEqual(reference, before.pin.reference)
      assert.deepEqual(
        claims,
        before.claims.map((claim) => ({ ...claim, pin: { ...claim.pin, reference } }))
      )
      assert.deepEqual((await shardsOf(server)).map((shard) => shard.cid).slice(1), [reference])
    }
    await repair()
    const root = encodePin((await server.pins.get(cid))!)
    await server.consensus.logPins([root], { claimant: 'mirror:dc2', replaces: 'operators' })
    await repair()
  })

  it('does not undo an unpin, and leaves no shards then', async (t) => {
    const { server, cid } = await withLostShard(t)
    const pinMany = server.pins.pinMany.bind(server.pins)
    t.mock.method(server.pins, 'pinMany', async (...asked: Parameters<typeof pinMany>) => {
      const refusals = await pinMany(...asked)
      if (asked[0][0]!.options.metadata['shard-of'] === cid) await server.pins.unpin(cid)
      return refusals
    })
    await server.uploads.mend(cid, {})
    assert.deepEqual(await server.pinned(), [])
  })

  it('is refused while a server of the last release could not apply it', async (t) => {
    const { server, cid, lost } = await withLostShard(t)
    server.raft.level = SHARD_SWITCH_LEVEL - 1
    await assert.rejects(server.uploads.mend(cid, {}), { name: 'FeatureOffError' })
    assert.deepEqual((await shardsOf(server)).map((shard) => shard.cid).slice(1), [lost])
  })
})
