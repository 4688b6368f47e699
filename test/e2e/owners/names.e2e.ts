/** The names, versions and follows of owners, and tokens that are limited to some names, on a server and a client. */

import assert from 'node:assert/strict'
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, it } from 'node:test'
import { createClient, type QuorateClient } from '@quorate/client'
import { serveDns } from '../../../packages/service/test/features/names/fixtures.ts'
import { bootstrapCluster, cleanUp, Daemon, secret, until } from '../support/daemon.ts'

const zone: Parameters<typeof serveDns>[0] = {}
const dns = await serveDns(zone)
const folder = await mkdtemp(join(tmpdir(), 'quorate-owner-names-'))
const peers: Daemon[] = []
let client: Daemon
let admin: QuorateClient
/** `blog` asks the client, and `shop` the server. */
let blog: QuorateClient
let shop: QuorateClient
let blogToken: string

before(async () => {
  const env = { CLUSTER_SECRET: secret(), CLUSTER_DNSSERVERS: dns.address }
  const [server] = await bootstrapCluster(1, { env })
  client = await Daemon.init({ name: 'client', env: { ...env, CLUSTER_ROLE: 'client' } })
  peers.push(server!, client)
  await client.start(['--bootstrap', server!.address]).ready()
  admin = server!.client
  await admin.ownerCreate('blog', { quotaBytes: 10_000, maxCopies: 1 })
  await admin.ownerCreate('shop')
  blogToken = (await client.client.tokenCreate({ role: 'pin', owner: 'blog' })).token
  blog = createClient({ baseUrl: client.api, token: blogToken })
  shop = createClient({ baseUrl: server!.api, token: (await admin.tokenCreate({ role: 'pin', owner: 'shop' })).token })
})
after(async () => {
  await cleanUp(peers)
  dns[Symbol.dispose]()
  await rm(folder, { recursive: true })
})

async function ctl(...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await client.ctl(...args)
  assert.equal(code, 0, stderr)
  return stdout.trim()
}

async function site(text: string): Promise<string> {
  await mkdir(join(folder, 'site'), { recursive: true })
  await writeFile(join(folder, 'site', 'index.html'), text)
  return join(folder, 'site')
}

const add = async (who: QuorateClient, text: string): Promise<string> =>
  (await Array.fromAsync(who.add([{ path: 'file', content: Buffer.from(text) }], { cidVersion: 1 }))).at(-1)!.cid!
const labels = async (who: QuorateClient): Promise<string[]> => (await who.names.list()).map(({ label }) => label)
const pinned = async (who: QuorateClient): Promise<string[]> =>
  (await Array.fromAsync(who.allocations({ consistency: 'linearizable' }))).map(({ cid }) => cid).sort()
const holders = async (cid: string): Promise<string[]> => (await admin.claims(cid)).claims.map(({ holder }) => holder)

it('gives each owner its own labels, and answers the name of another like an unknown one', async () => {
  const [ofOperators] = await Promise.all([admin.names.create('www'), blog.names.create('www')])
  const ofShop = await shop.names.create('www')
  assert.deepEqual(await labels(admin), ['blog/www', 'shop/www', 'www'])
  assert.deepEqual(await labels(blog), ['www'])
  for (const which of [ofShop.name, ofShop.id, `/ipns/${ofShop.name}`, 'shop/www', ofOperators.name, 'unknown']) {
    const named = `(?:/ipns/)?${which.replace('/ipns/', '')}`
    const unknown = {
      code: 'name-not-found',
      message: new RegExp(`^the cluster has no name "${named}". See: quorate-ctl name ls$`)
    }
    await assert.rejects(blog.names.publish(which, 'bafkqaaa'), unknown)
    await assert.rejects(blog.names.rename(which, 'mine'), unknown)
    await assert.rejects(blog.names.remove(which), unknown)
    await assert.rejects(blog.versions.list(which), unknown)
    await assert.rejects(blog.versions.publish(which, 'bafkqaaa'), unknown)
    await assert.rejects(blog.versions.rollBack(which), unknown)
  }
  const key = await admin.names.export('shop/www')
  await assert.rejects(blog.names.import('copy', key), { message: 'the cluster has this key already' })
  await assert.rejects(shop.names.export('www'), { code: 'forbidden' })
  await assert.rejects(blog.names.rename('www', 'shop/new'), /cannot be the label/)
  await assert.rejects(blog.names.create('slow', { keyType: 'rsa' }), /cannot create an RSA key/)
  await assert.rejects(admin.names.create('nobody/www'), { code: 'owner-not-found' })
  await assert.rejects(admin.names.rename('www', 'nobody/www'), { code: 'owner-not-found' })
  await assert.rejects(admin.ownerRemove('shop'), { code: 'owner-in-use' })
})

it('checks the content of a name only against the pins of its owner', async () => {
  const cid = await add(shop, 'of the shop')
  for (const who of [blog, shop]) await who.names.publish('www', cid)
  assert.equal((await shop.names.list())[0]?.content?.state, 'kept')
  assert.equal((await blog.names.list())[0]?.content?.reason, `${cid} is not pinned`)
  await shop.unpin(cid)
})

it('charges versions to the owner of the name, whoever publishes', async () => {
  const first = await ctl('--token', blogToken, 'publish', await site('one'), '--name', 'www', '--keep', '2', '-q')
  const second = await ctl('publish', await site('two'), '--name', 'blog/www', '-q')
  assert.deepEqual(await pinned(blog), [first, second].sort())
  assert.equal((await admin.allocation(second)).pin.replicationFactorMax, 1)
  assert.match(await ctl('--token', blogToken, 'name', 'rollback', 'www'), /^www is at version 1/)
  const large = await add(admin, 'x'.repeat(20_000))
  await assert.rejects(blog.versions.publish('www', large), { code: 'over-quota' })
  await assert.rejects(admin.versions.publish('blog/www', large), { code: 'over-quota' })
  await assert.rejects(admin.names.rename('blog/www', 'shop/taken'), /cannot change its owner while it has versions/)
  // The name of another holder does not keep an old version at the owner's cost.
  await shop.names.publish('www', first)
  const third = await add(admin, 'three')
  assert.equal((await admin.versions.publish('blog/www', third)).name, 'blog/www')
  assert.deepEqual(await pinned(blog), [second, third].sort())
  assert.deepEqual(
    (await Array.fromAsync(blog.removedPins())).map(({ pin }) => pin.cid),
    [first]
  )
  await admin.unpin(third)
  assert.equal((await blog.versions.list('www')).versions[0]?.cid, third)
  await blog.names.remove('www')
  await until(
    'the versions are pins of the owner',
    async () => (await blog.allocation(second)).pin.metadata['managed-by-quorate'] === undefined
  )
  assert.deepEqual(await holders(second), ['owner'])
  assert.deepEqual(await pinned(blog), [second, third].sort())
})

it('lets each follow a path independently, and keeps the old content if the new one passes the quota', async () => {
  const [path, small, large] = ['/ipns/example.org', await add(admin, 'small'), await add(admin, 'y'.repeat(20_000))]
  const follows = (who: QuorateClient) => Array.fromAsync(who.follows.list())
  zone['_dnslink.example.org'] = [[`dnslink=/ipfs/${small}`]]
  for (const who of [blog, shop, admin]) await who.follows.add(path, { name: who === blog ? 'mine' : 'theirs' })
  assert.equal((await blog.follows.add(path)).name, 'mine')
  zone['_dnslink.example.org'] = [[`dnslink=/ipfs/${large}`]]
  await shop.follows.add(path)
  await assert.rejects(blog.follows.add(path), { code: 'over-quota' })
  await until('the follow of the shop has moved', async () => (await follows(shop))[0]?.cid === large)
  await until('the follow of the blog has failed', async () => /quota/.test((await follows(blog))[0]!.error))
  assert.deepEqual(
    (await follows(blog)).map((follow) => [follow.path, follow.cid]),
    [[path, small]]
  )
  await blog.follows.end(path)
  assert.ok((await pinned(blog)).includes(small))
  await assert.rejects(blog.follows.end(path), /no pin follows \/ipns\/example.org/)
  assert.deepEqual([(await follows(shop)).length, (await follows(admin)).length], [1, 1])
})

it('lets a follow move to content that fits the quota only in place of the old one', async () => {
  await admin.ownerCreate('tight', { quotaBytes: 10_000 })
  const { token } = await admin.tokenCreate({ name: 'tight', role: 'pin', owner: 'tight' })
  const tight = createClient({ baseUrl: client.api, token })
  for (const letter of 'abc') {
    const cid = await add(admin, letter.repeat(6000))
    zone['_dnslink.tight.org'] = [[`dnslink=/ipfs/${cid}`]]
    await tight.follows.add('/ipns/tight.org')
    await until('the follow has moved', async () => (await Array.fromAsync(tight.follows.list()))[0]?.cid === cid)
    assert.deepEqual(await pinned(tight), [cid])
  }
  await tight.follows.end('/ipns/tight.org')
})

it('limits a token to its names, in every spelling', async () => {
  const [docs, other] = [await admin.names.create('docs'), (await shop.names.list())[0]!]
  const { token } = await client.client.tokenCreate({ role: 'pin', names: ['docs'] })
  const ci = createClient({ baseUrl: client.api, token })
  const cid = await ctl('--token', token, 'publish', await site('docs'), '--name', 'docs', '-q')
  await ci.versions.publish(docs.name, await add(admin, 'more docs'))
  assert.match(await ctl('--token', token, 'name', 'rollback', docs.id), /^docs is at version 1/)
  assert.deepEqual(
    (await ci.names.list()).map(({ label, content }) => [label, content]),
    [['docs', undefined]]
  )
  const forbidden = { code: 'forbidden' }
  for (const which of ['www', 'shop/www', other.name, other.id, `/ipns/${other.name}`, `shop/${other.id}`, 'unknown']) {
    await assert.rejects(ci.names.publish(which, cid), forbidden)
    await assert.rejects(ci.versions.list(which), forbidden)
    await assert.rejects(ci.versions.publish(which, cid), forbidden)
    await assert.rejects(ci.versions.rollBack(which), forbidden)
    await assert.rejects(
      Array.fromAsync(ci.versions.upload(which, [{ path: 'a', content: Buffer.from('a') }])),
      forbidden
    )
  }
  await assert.rejects(ci.names.remove('docs'), forbidden)
  await assert.rejects(ci.follows.add('/ipns/example.org'), forbidden)
})
