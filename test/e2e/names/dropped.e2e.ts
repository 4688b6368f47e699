/** Dropped versions on a peer with a small disk: they outlast a collection and a restart, and give way to new content. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, it } from 'node:test'
import { inspect } from 'node:util'
import { createClient, type QuorateClient } from '@quorate/client'
import { bootstrapCluster, cleanUp, type Daemon, freePort, until } from '../support/daemon.ts'
import { succeed } from '../support/sharded.ts'

const folder = await mkdtemp(join(tmpdir(), 'quorate-dropped-'))
const port = await freePort()
const visit = (path: string): Promise<Response> => fetch(`http://127.0.0.1:${port}/ipfs/${path}`)
let peer: Daemon
before(async () => {
  peer = (
    await bootstrapCluster(1, {
      env: { CLUSTER_GATEWAY_HTTPLISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${port}`, CLUSTER_EMBEDDED_STORAGEMAX: '20MB' }
    })
  )[0]!
})
after(async () => {
  await cleanUp([peer])
  await rm(folder, { recursive: true })
})

async function publish(who: QuorateClient, name: string, bytes: number): Promise<string> {
  const sources = [{ path: 'file', content: randomBytes(bytes) }]
  const cid = (await Array.fromAsync(who.versions.upload(name, sources, { cidVersion: 1 }))).at(-1)!.cid!
  await who.versions.publish(name, cid, { keep: 1 })
  return cid
}

const droppedOf = async (who: QuorateClient, name: string): Promise<number[]> =>
  (await who.versions.list(name)).dropped.map(({ number }) => number)

it('names a dropped version, keeps it privately, and brings it back', async () => {
  await peer.client.names.create('blog')
  const runs = []
  for (const text of ['one', 'two']) {
    await writeFile(join(folder, 'index.html'), text)
    runs.push(await peer.ctl('publish', folder, '--name', 'blog', '--keep', '1', '-q'))
  }
  const first = runs[0]!.stdout.trim()
  assert.match(runs[1]!.stderr, new RegExp(`^dropped version 1: ${first}. It is kept until .* name rollback blog 1\n$`))
  await peer.stop('SIGKILL')
  await peer.start().ready()
  await until('strangers are refused', async () => {
    await peer.client.repoGc()
    return (await visit(`${first}/index.html`)).status === 404
  })
  assert.match((await peer.ctl('name', 'versions', 'blog')).stdout, /^1 \| .* \| dropped, kept until /m)
  assert.match((await peer.ctl('name', 'rollback', 'blog', '1')).stdout, /^blog is at version 1/)
  assert.equal(await (await visit(`${first}/index.html`)).text(), 'one')
  await writeFile(join(folder, 'index.html'), 'three')
  assert.equal((await peer.ctl('publish', folder, '--name', 'blog', '--keep', 'all')).stderr, '')
  assert.equal((await peer.client.versions.list('blog')).versions.length, 3)
})

for (const kind of ['dropped', 'protected'])
  it(`rolls back to a ${kind} version by its number after a collection`, async () => {
    await peer.client.names.create(kind)
    const publishText = async (text: string): Promise<string> => {
      await writeFile(join(folder, 'index.html'), text)
      return (await succeed(peer, 'publish', folder, '--name', kind, '--keep', '1', '-q')).stdout.trim()
    }
    const first = await publishText(`${kind} one`)
    if (kind === 'protected') await peer.client.protect(first)
    await publishText(`${kind} two`)
    await peer.client.repoGc()
    await succeed(peer, 'name', 'rollback', kind, '1')
    assert.equal(await (await visit(`${first}/index.html`)).text(), `${kind} one`)
  })

it("charges no quota for an owner's dropped versions, and deletes the oldest when they exceed the unused quota", async () => {
  await peer.client.ownerCreate('ann', { quotaBytes: 350_000 })
  const ann = createClient({
    baseUrl: peer.api,
    token: (await peer.client.tokenCreate({ role: 'pin', owner: 'ann' })).token
  })
  await ann.names.create('www')
  // The leader records leftovers from its first look at an owner on.
  await until('the owner has a leftover', async () => {
    await publish(ann, 'www', 10)
    return (await droppedOf(ann, 'www')).length > 0
  })
  const cids: string[] = []
  while (cids.length < 4) cids.push(await publish(ann, 'www', 100_000))
  const last = (await ann.versions.list('www')).versions[0]!.number
  await until('the oldest is deleted', async () => (await visit(cids[0]!)).status === 404)
  assert.deepEqual(await droppedOf(ann, 'www'), [last - 1, last - 2])
  assert.equal((await peer.client.owner('ann')).bytes, 100_000)
  await peer.client.repoGc()
  assert.equal((await ann.versions.rollBack('www', { to: last - 2 })).versions[1]?.isCurrent, true)
  const [restored] = await Array.fromAsync(ann.restorePins({ cids: [cids[2]!] }))
  assert.deepEqual([restored?.content, (await ann.versions.list('www')).versions.length], ['present', 3])
})

it('releases the oldest dropped versions when an upload needs their space', async () => {
  const { client } = peer
  await client.names.create('large')
  for (let count = 0; count < 5; count++) await publish(client, 'large', 3e6)
  await client.repoGc()
  await Array.fromAsync(client.add([{ path: 'file', content: randomBytes(7e6) }]))
  await assert.rejects(client.versions.rollBack('large', { to: 1 }), /no peer has all of/)
  await client.versions.rollBack('large', { to: 4 })
})

it('deletes a dropped version that is purged or erased', async () => {
  const { client } = peer
  await client.names.create('secret')
  const [purged, erased] = [await publish(client, 'secret', 100), await publish(client, 'secret', 100)]
  await publish(client, 'secret', 100)
  await Array.fromAsync(client.purgePins({ cids: [purged] }))
  const collected: unknown[] = []
  await until('the purged version is collected', async () => {
    collected.push(await client.repoGc())
    return inspect(collected, { depth: null, maxArrayLength: null }).includes(purged)
  })
  assert.deepEqual(await droppedOf(client, 'secret'), [2])
  assert.deepEqual((await Array.fromAsync(client.denials.erase(erased))).at(-1)?.outstanding, [])
  assert.deepEqual(await droppedOf(client, 'secret'), [])
})
