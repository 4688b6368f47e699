/** A copy goes only when a holder that stays has checked its own, adding again repairs every copy, and a drain hands over what the trash keeps. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { open, readdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { AddOptions } from '@quorate/client'
import { archive } from '../../../packages/ipfs/test/blocks.ts'
import { after, before, describe, it } from '../../platform/suite.ts'
import { rawCid, readContent, untilStatus } from '../support/content.ts'
import { bootstrapCluster, cleanUp, Daemon, secret, until } from '../support/daemon.ts'

const secretOfCluster = secret()
let daemons: readonly Daemon[] = []
let a: Daemon
let b: Daemon
let c: Daemon
before(async () => {
  daemons = await bootstrapCluster(3, { env: { CLUSTER_SECRET: secretOfCluster, CLUSTER_KEEPREMOVED: '72h' } })
  ;[a, b, c] = daemons as [Daemon, Daemon, Daemon]
  await until('every peer can get pins', async () => (await a.client.metrics('freespace')).length === 3)
})
after(() => cleanUp(daemons))

const on = (...holders: Daemon[]) => ({
  replicationFactorMin: holders.length,
  replicationFactorMax: holders.length,
  userAllocations: holders.map(({ id }) => id)
})
const sharded = { shard: true, shardSizeBytes: 1 << 20 }

interface File {
  readonly cid: string
  readonly content: Buffer
}

async function add(at: Daemon, options: Partial<AddOptions>, content: Buffer = randomBytes(1_500_000)): Promise<File> {
  const last = (await Array.fromAsync(at.client.add([{ path: 'file', content }], options))).at(-1)!
  assert.equal(last.shortfall, undefined)
  return { cid: last.cid!, content }
}

/** The places in the packs of a peer that have some bytes of the last leaf of a file. */
async function placesOf(daemon: Daemon, { content }: File): Promise<{ path: string; at: number }[]> {
  const packs = join(daemon.folder, 'ipfs', 'packs')
  const places = []
  for (const name of await readdir(packs)) {
    const at = (await readFile(join(packs, name)).catch(() => Buffer.of())).indexOf(content.subarray(-64, -32))
    if (at >= 0) places.push({ path: join(packs, name), at })
  }
  return places
}

async function damage(daemon: Daemon, file: File): Promise<void> {
  const places = await placesOf(daemon, file)
  assert.equal(places.length, 1)
  await using pack = await open(places[0]!.path, 'r+')
  await pack.write(Buffer.alloc(32), 0, 32, places[0]!.at)
}

const isIntact = async (daemon: Daemon, file: File): Promise<boolean> => (await placesOf(daemon, file)).length > 0

const settled = (): Promise<unknown> =>
  until('no copy is waiting', async () => {
    const { pinned: _pinned, ...others } = (await a.client.statusCount()).copies
    return Object.values(others).every((count) => count === 0)
  })

async function assertReadable(daemon: Daemon, { cid, content }: File): Promise<void> {
  assert.ok((await readContent(daemon, cid)).equals(content))
}

describe('a holder with a damaged leaf that nothing has read', { concurrency: true }, () => {
  async function moveTo(holder: Daemon, file: File, former: readonly Daemon[]): Promise<void> {
    await damage(holder, file)
    await a.client.pin(file.cid, on(holder))
    await untilStatus(former, file.cid, 'remote')
    assert.ok(await isIntact(holder, file), 'the last intact copy was dropped')
    await a.client.repoGc()
    await assertReadable(holder, file)
  }

  it('repairs it before a lower replication drops the other copy', async () => {
    const file = await add(a, on(a, b))
    await moveTo(b, file, [a])
  })

  it('repairs it before two peers drop their copies of a pin that every peer held', async () => {
    const file = await add(a, {})
    await untilStatus(daemons, file.cid, 'pinned')
    await moveTo(c, file, [a, b])
  })
})

describe('adding content again at a peer that is no holder', () => {
  /** Without allocations, the blocks of the upload are not sent to the holders. */
  const again = { replicationFactorMin: 1, replicationFactorMax: 2, local: true }

  it('repairs every holder of a file', async () => {
    const file = await add(a, on(a, b))
    for (const holder of [a, b]) await damage(holder, file)
    await add(c, again, file.content)
    const { allocations } = (await c.client.allocation(file.cid)).pin
    for (const holder of daemons.filter(({ id }) => allocations.includes(id)))
      assert.ok(await isIntact(holder, file), holder.name)
  })

  it('repairs every holder of a CAR file', async () => {
    const content = randomBytes(100_000)
    const file = { cid: rawCid(content), content }
    const car = Buffer.from(archive([file.cid], [{ cid: file.cid, bytes: content }]))
    await add(a, { format: 'car', ...on(a, b) }, car)
    for (const holder of [a, b]) await damage(holder, file)
    await add(c, { format: 'car', ...again }, car)
    const { allocations } = (await c.client.allocation(file.cid)).pin
    for (const holder of daemons.filter(({ id }) => allocations.includes(id)))
      assert.ok(await isIntact(holder, file), holder.name)
  })

  it('repairs every holder of a sharded file', async () => {
    const file = await add(a, { ...sharded, ...on(a, b) })
    for (const holder of [a, b]) await damage(holder, file)
    await add(c, { ...sharded, ...on(a, b), replicationFactorMin: 1 }, file.content)
    for (const holder of [a, b]) assert.ok(await isIntact(holder, file), holder.name)
  })

  it('repairs the blocks that a new sharded file shares with another', async () => {
    const file = await add(a, on(a), randomBytes(1 << 20))
    await damage(a, file)
    await add(c, { ...sharded, ...on(a) }, Buffer.concat([file.content, randomBytes(1000)]))
    assert.ok(await isIntact(a, file))
  })
})

describe('the removal of a peer', () => {
  let kept: File[] = []

  it('is refused while no other peer can take over what the trash keeps', async () => {
    await settled()
    for await (const { cid, type } of a.client.allocations()) if (type !== 'shard-pin') await a.client.unpin(cid)
    await Array.fromAsync(a.client.purgePins({ all: true }))
    for (const { id } of [a, b]) await Array.fromAsync(a.client.peerDrain(id))
    kept = [await add(c, on(c)), await add(c, { ...sharded, ...on(c) })]
    for (const { cid } of kept) await a.client.unpin(cid)
    await assert.rejects(a.client.peerRemove(c.id), { code: 'peer-needed', message: /3 of them are in the trash/ })
    for (const { id } of [a, b]) await a.client.peerUndrain(id)
  })

  it('hands that content over, and has the other copies checked', async () => {
    const everywhere = await add(a, {})
    await untilStatus(daemons, everywhere.cid, 'pinned')
    for (const holder of [a, b]) await damage(holder, everywhere)
    // The new holder has blocks of this one already, so it does not fetch them.
    const moved = await add(c, on(c))
    for (const peer of [a, b]) await damage(peer, await add(peer, { noPin: true }, moved.content))
    const reports = await Array.fromAsync(a.client.peerDrain(c.id))
    assert.equal(reports[0]!.removed, 3)
    assert.deepEqual(reports.at(-1), { allocated: 0, kept: 0, stuck: 0 })
    await a.client.peerRemove(c.id)
    await c.stop('SIGKILL')
    assert.ok((await isIntact(a, everywhere)) || (await isIntact(b, everywhere)))

    await Promise.all([a, b].map((peer) => peer.stop('SIGKILL')))
    await Promise.all([a, b].map((peer) => peer.start().ready()))
    await until('both peers have collected', async () =>
      Object.values((await a.client.repoGc()).peerMap).every(({ error }) => error === '')
    )
    await until('both peers can get pins', async () => (await a.client.metrics('freespace')).length === 2)
    const restored = await Array.fromAsync(a.client.restorePins({ cids: kept.map(({ cid }) => cid) }))
    assert.deepEqual(
      restored.map(({ content }) => content),
      ['present', 'present']
    )
    for (const file of [...kept, everywhere, moved]) await assertReadable(a, file)
  })

  it('needs --allow-loss for that content if the peer is down', async () => {
    const env = { CLUSTER_SECRET: secretOfCluster, CLUSTER_ROLE: 'client' }
    const client = await Daemon.init({ name: 'client', env })
    daemons = [...daemons, client]
    await client.start(['--bootstrap', a.address]).ready()
    await until('the client can get pins', async () => (await a.client.metrics('freespace')).length === 3)
    await a.client.unpin((await add(client, on(client))).cid)
    await client.stop()
    const refusal = { code: 'content-at-risk', message: /1 removed pin\. Nothing was removed/ }
    await assert.rejects(a.client.peerRemove(client.id), refusal)
    await assert.rejects(a.client.forceLeave(client.id), refusal)
    assert.equal((await a.ctl('peers', 'rm', client.id)).code, 2)
    const { code, stderr } = await a.ctl('peers', 'rm', '--allow-loss', client.id)
    assert.equal(code, 0, stderr)
  })
})
