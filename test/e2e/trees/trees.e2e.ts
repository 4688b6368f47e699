/** Trees on three servers and a client: writers at every peer, removed files, owners, and a peer that dies. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { createClient, type QuorateClient } from '@quorate/client'
import type { OwnerChanges } from '@quorate/client/api'
import { after, before, it } from '../../platform/suite.ts'
import { bootstrapCluster, cleanUp, Daemon, secret, until } from '../support/daemon.ts'
import { leaderOf } from '../support/leader.ts'

const all = Array.fromAsync.bind(Array) as <T>(items: AsyncIterable<T>) => Promise<T[]>
const MB = 1_000_000
const replace = { create: true, truncate: true, parents: true }

let servers: readonly Daemon[] = []
let client: Daemon

before(async () => {
  const env = { CLUSTER_SECRET: secret(), CLUSTER_KEEPREMOVED: '1h' }
  client = await Daemon.init({ name: 'client', env: { ...env, CLUSTER_PINCONTENT: 'false' } })
  servers = await bootstrapCluster(3, { env })
  await client.start(['--client', '--bootstrap', servers[0]!.address]).ready()
  await client.client.files.mkdir('/first', { parents: true })
})
after(() => cleanUp([client, ...servers]))

const read = async ({ files }: QuorateClient, path: string): Promise<Buffer> =>
  Buffer.concat(await all(files.read(path)))
const removedOf = async ({ files }: QuorateClient, path: string): Promise<string[]> =>
  (await all(files.removed(path))).map((file) => file.path)

/** Checks that the trees' roots are the only pins, so no temporary claim and no staged root is left. */
const untilTidy = (): Promise<unknown> =>
  until('only trees are pinned', async () =>
    (await all(client.client.allocations())).every(({ name }) => name.startsWith('files'))
  )

async function newOwner(name: string, limits: OwnerChanges): Promise<QuorateClient> {
  await client.client.ownerCreate(name, limits)
  const { token } = await client.client.tokenCreate({ role: 'pin', owner: name })
  return createClient({ baseUrl: client.api, token })
}

it('keeps the changes of concurrent writers at all peers, and refuses only the wrong ones', async () => {
  const peers = [...servers, client].map((daemon) => daemon.client)
  const writes = peers.flatMap(({ files }, at) => [
    ...[0, 1, 2].map((n) => files.write(`/many/${at}-${n}`, `${at}${n}`, replace)),
    assert.rejects(files.rm('/missing'), { code: 'content-not-found' }),
    assert.rejects(files.mkdir('/first'), { code: 'file-exists' })
  ])
  await Promise.all(writes)
  for (const peer of peers) assert.equal((await peer.files.list('/many')).entries.length, 12)
  assert.equal(String(await read(client.client, '/many/1-2')), '12')
  const { revision } = await client.client.files.status()
  assert.equal((await client.client.files.mkdir('/many', { parents: true })).revision, revision)
})

it('copies the same large file to two places at once, and leaves no temporary claim', async () => {
  const { files } = client.client
  const content = randomBytes(5 * MB)
  await files.write('/large', content, replace)
  const source = `/ipfs/${await files.flush('/large')}`
  await Promise.all([files.cp(source, '/copy1'), servers[1]!.client.files.cp(source, '/copy2')])
  await assert.rejects(files.cp(source, '/copy1'), { code: 'file-exists' })
  assert.ok(content.equals(await read(servers[2]!.client, '/copy2')))
  await untilTidy()
  assert.deepEqual((await files.repair()).problems, [])
})

it('restores overwritten and deleted files after garbage collection, until they are purged', async () => {
  const admin = servers[0]!.client
  const { files } = admin
  for (const text of ['old', 'new']) await files.write('/kept/a', text, replace)
  await files.write('/kept/dir/b', 'inner', replace)
  await files.rm('/kept/dir', { recursive: true })
  assert.deepEqual((await removedOf(client.client, '/kept')).sort(), ['/kept/a', '/kept/dir'])
  await admin.repoGc({ local: false })
  await assert.rejects(files.restore('/kept/a'), { code: 'file-exists' })
  await files.restore('/kept/a', { force: true })
  await files.restore('/kept/dir/b')
  assert.deepEqual([await read(admin, '/kept/a'), await read(admin, '/kept/dir/b')].map(String), ['old', 'inner'])
  assert.equal((await files.purge('/kept')).purged, 2)
  await assert.rejects(files.restore('/kept/a', { force: true }), { code: 'content-not-found' })
})

it('keeps the versions of a document that is saved by renames at several peers, and then renamed', async () => {
  const [one, two, three] = servers.map((server) => server.client.files)
  for (const text of ['first', 'second']) await one!.write('/saved/doc', text, replace)
  await one!.write('/saved/A', 'third', replace)
  await two!.mv('/saved/doc', '/saved/B2E1.tmp')
  await three!.mv('/saved/A', '/saved/doc')
  await one!.rm('/saved/B2E1.tmp')
  await two!.mv('/saved', '/renamed')
  assert.deepEqual(await removedOf(client.client, '/renamed'), ['/renamed/doc', '/renamed/doc'])
  await three!.restore('/renamed/doc', { force: true })
  assert.equal(String(await read(client.client, '/renamed/doc')), 'second')
})

it("brings back the files of an owner's folder that were removed one by one, and undoes overwrites", async () => {
  const owner = await newOwner('carol', { quotaBytes: MB })
  const { files } = owner
  for (const name of ['a', 'b', 'sub/c']) await files.write(`/d/${name}`, name, replace)
  await files.write('/d/a', 'damaged', replace)
  for (const path of ['/d/b', '/d/sub']) await files.rm(path, { recursive: true })
  const [found] = await all(files.removed('/', { search: 'C' }))
  assert.equal(found?.path, '/d/sub/c')
  const sinceMs = (await all(files.removed('/d/a')))[0]!.removedAtMs
  const { revision } = await files.status()
  const { entries, ...after } = await files.restore('/d')
  assert.deepEqual([entries?.restored.toSorted(), entries?.skipped], [['/d/b', '/d/sub'], ['/d/a']])
  assert.equal(after.revision, revision + 1)
  await assert.rejects(files.restore('/d', { sinceMs }), { code: 'file-exists' })
  const { stderr } = await servers[0]!.ctl('--owner', 'carol', 'files', 'restore', '--since', '1h', '--force', '/d')
  assert.equal(stderr, 'restored 1 path, 1 in the place of other content: /d/a\n')
  for (const name of ['a', 'b', 'sub/c']) assert.equal(String(await read(owner, `/d/${name}`)), name)
})

it("counts an owner's tree for its quota, and lets it remove files when it is over that quota", async () => {
  const owner = await newOwner('alice', { quotaBytes: 8 * MB, maxCopies: 2 })
  const usage = async (): Promise<number> => (await client.client.owner('alice')).bytes
  await owner.files.write('/large', randomBytes(5 * MB), replace)
  await all(owner.files.add('/added', [{ path: 'added', content: randomBytes(MB) }]))
  await owner.files.cp('/large', '/again')
  const [{ cid } = { cid: '' }] = await all(owner.add([{ path: 'x', content: randomBytes(1.5 * MB) }], { noPin: true }))
  await owner.files.cp(`/ipfs/${cid}`, '/copied')
  assert.equal(Math.floor((await usage()) / 100_000), 75)
  assert.equal((await owner.files.status()).bytes, await usage())
  await assert.rejects(owner.files.write('/more', randomBytes(MB), replace), { code: 'over-quota' })
  await assert.rejects(owner.files.setCopies(3), { code: 'invalid-pin' })
  await assert.rejects(client.client.files.stat('/again'), { code: 'content-not-found' })

  await client.client.ownerSet('alice', { quotaBytes: MB })
  await assert.rejects(owner.files.mkdir('/folder'), { code: 'over-quota' })
  for (const path of ['/large', '/again', '/added', '/copied']) await owner.files.rm(path)
  assert.ok((await usage()) > 7 * MB)
  await owner.files.purge('/')
  assert.equal(await usage(), 0)
  await untilTidy()
})

it('edits around a denied file, and takes no denied content in', async () => {
  const { files, denials } = client.client
  await files.write('/deny/bad', 'denied text', replace)
  const cid = await files.flush('/deny/bad')
  await denials.add(cid, 'test')
  await files.write('/deny/good', 'allowed text', replace)
  await assert.rejects(files.touch('/deny/bad'), { code: 'content-denied' })
  await assert.rejects(files.cp(`/ipfs/${await files.flush('/deny')}`, '/deny2'), { code: 'content-denied' })
  await assert.rejects(files.write('/deny/again', 'denied text', replace), { code: 'content-denied' })
  await files.rm('/deny/bad')
})

it('replaces a holder that has died, and changes nothing if the minimum is out of reach', async () => {
  const { files } = client.client
  await files.setCopies(2)
  const { holders } = await files.status()
  assert.equal(holders.length, 2)
  const leader = await leaderOf(servers)
  const victim = holders.includes(leader.id) ? leader : servers.find(({ id }) => holders.includes(id))!
  await victim.stop('SIGKILL')
  await files.write('/after', 'the kill', replace)
  const now = await files.status()
  assert.deepEqual(now.holders.toSorted(), servers.flatMap(({ id }) => (id === victim.id ? [] : id)).sort())
  await assert.rejects(files.setCopies(3), { code: 'not-enough-allocations' })
  assert.deepEqual({ ...(await files.status()), bytes: 0 }, { ...now, bytes: 0 })
  await files.setCopies(-1)
  await files.write('/after', 'everywhere', replace)
  for (const server of servers)
    if (server !== victim) assert.equal(String(await read(server.client, '/after')), 'everywhere')
})
