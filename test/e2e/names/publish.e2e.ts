/** `publish` and `pin add --follow`, on three servers and a client whose IPFS nodes are private. */

import assert from 'node:assert/strict'
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, it } from 'node:test'
import { createClient } from '@quorate/client'
import { serveDns } from '../../../packages/service/test/features/names/fixtures.ts'
import { absentCid } from '../support/content.ts'
import { bootstrapCluster, cleanUp, Daemon, secret, until } from '../support/daemon.ts'
import { leaderOf } from '../support/leader.ts'

const zone: Parameters<typeof serveDns>[0] = {}
const dns = await serveDns(zone)
const folder = await mkdtemp(join(tmpdir(), 'quorate-publish-'))
const peers: Daemon[] = []
let servers: readonly Daemon[]
let client: Daemon
before(async () => {
  const env = { CLUSTER_SECRET: secret(), CLUSTER_DNSSERVERS: dns.address }
  servers = await bootstrapCluster(3, { env })
  client = await Daemon.init({ name: 'client', env: { ...env, CLUSTER_ROLE: 'client' } })
  peers.push(...servers, client)
  await client.start(['--bootstrap', servers[0]!.address]).ready()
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

const pinned = async (): Promise<string[]> =>
  (await Array.fromAsync(client.client.allocations({ consistency: 'linearizable' }))).map(({ cid }) => cid).sort()

const current = async (): Promise<string | undefined> => (await client.client.names.list())[0]?.published?.value

const published: string[] = []

it('publishes folders, keeps the last versions, and goes back', async () => {
  await client.client.names.create('blog')
  const site = join(folder, 'site')
  await mkdir(site)
  assert.match((await client.ctl('publish', site, '--name', 'blog')).stderr, /the folder is empty/)
  for (const text of ['one', 'two', 'three']) {
    await writeFile(join(site, 'index.html'), text)
    published.push(await ctl('publish', site, '--name', 'blog', '--keep', '2', '-q'))
  }
  const [, second, third] = published
  assert.deepEqual(await pinned(), [second, third].sort())
  assert.equal(await current(), `/ipfs/${third}`)
  assert.match(await ctl('name', 'rollback', 'blog'), new RegExp(`^blog is at version 2: ${second}`))
  assert.equal(await current(), `/ipfs/${second}`)
  await assert.rejects(client.client.versions.rollBack('blog'), /no earlier version. Its versions: 3, 2/)
  await client.client.repoGc()
  const restored = await client.client.versions.rollBack('blog', { to: 1 })
  assert.deepEqual([restored.versions.length, await current()], [3, `/ipfs/${published[0]}`])
  await client.client.versions.rollBack('blog', { to: 2 })
  await client.client.unpin(published[0]!)
})

it('leaves the name as it is while the content has no copies', async () => {
  const cid = absentCid()
  const leaving = new AbortController()
  const refused = assert.rejects(client.client.versions.publish('blog', cid, { signal: leaving.signal }))
  await until('it is pending', async () => (await client.client.versions.list('blog')).pending[0]?.cid === cid)
  leaving.abort()
  await refused
  assert.equal(await current(), `/ipfs/${published[1]}`)
  await client.client.unpin(cid)
  assert.deepEqual((await client.client.versions.list('blog')).pending, [])
})

it('limits the times that a token inherits, and ends its publication when another peer revokes it', async () => {
  const { names, versions } = client.client
  const [, second, third] = published as [string, string, string]
  const HOUR_MS = 3_600_000
  for (const peer of [client, servers[1]!]) {
    const { id, token } = await peer.client.tokenCreate({ role: 'pin' })
    const ci = createClient({ baseUrl: peer.api, token })
    for (const publish of [
      () => ci.versions.publish('blog', third),
      () => ci.versions.rollBack('blog'),
      () => ci.names.publish('blog', second)
    ]) {
      await names.publish('blog', third, { ttlMs: 100 * HOUR_MS, lifetimeMs: 1000 * HOUR_MS })
      await publish()
      const record = (await names.list())[0]?.published
      assert.deepEqual([record?.ttlMs, record?.lifetimeMs], [HOUR_MS, 168 * HOUR_MS])
    }
    const cid = absentCid()
    const refused = assert.rejects(ci.versions.publish('blog', cid), { code: 'unauthorized' })
    await until('it is pending', async () => (await versions.list('blog')).pending[0]?.cid === cid)
    async function* content(): AsyncGenerator<Uint8Array> {
      yield Buffer.from('begun')
      await servers[0]!.client.tokenRevoke(id)
    }
    await assert.rejects(Array.fromAsync(ci.add([{ path: 'late', content: content() }])), { code: 'unauthorized' })
    await refused
    await client.client.unpin(cid)
    assert.deepEqual(await pinned(), [second, third].sort())
  }
})

it('follows a DNSLink through a failing lookup and a killed leader, until its pin is removed', async () => {
  const link = (cid: string): void => {
    zone['_dnslink.example.org'] = [[`dnslink=/ipfs/${cid}`]]
  }
  const follow = async () => (await Array.fromAsync(client.client.follows.list()))[0]
  const first = absentCid()
  link(first)
  await ctl('pin', 'add', '/ipns/example.org', '--follow', '--no-status')
  const leader = await leaderOf(servers)
  zone['_dnslink.example.org'] = 'fails'
  // A new leader looks the name up at once, and the old one only after the TTL.
  await leader.stop('SIGKILL')
  const left = servers.filter((server) => server !== leader)
  await until('the worker reports the failure', async () => {
    const workers = await Promise.all(left.map((server) => Array.fromAsync(server.client.workers())))
    return workers.flat().some(({ name, state }) => name === 'follows' && state === 'failing')
  })
  assert.equal((await follow())?.cid, first)
  const second = published[2]!
  link(second)
  await until('the next leader has replaced the pin', async () => (await follow())?.cid === second)
  await until('the old pin is gone', async () => !(await pinned()).includes(first))
  await client.client.unpin(second)
  await until('the follow has ended', async () => (await follow()) === undefined)
})
