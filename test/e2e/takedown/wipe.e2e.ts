/** `pin search --contains` on a server and two clients, one of them with Kubo if that is installed. The tests follow each other. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { after, before, it } from 'node:test'
import { type AddOptions, createClient, type QuorateClient, routes, searchReportCodec } from '@quorate/client'
import { parseCid } from '@quorate/ipfs/dag'
import { absentCid } from '../support/content.ts'
import { cleanUp, Daemon, secret, until } from '../support/daemon.ts'
import { Kubo, withoutKubo } from '../support/kubo.ts'
import { addSharded, succeed } from '../support/sharded.ts'

let server: Daemon
let client: Daemon
let other: Daemon
let kubo: Kubo | undefined
let blog: QuorateClient
const content = randomBytes(300_000)
const sites = { file: '', server: '', client: '', other: '', removed: '' }

const onlyAt = ({ id }: Daemon): Partial<AddOptions> => ({
  replicationFactorMin: 1,
  replicationFactorMax: 1,
  userAllocations: [id]
})

const withCodec = (hex: string, cid: string): string =>
  parseCid(`f01${hex}${Buffer.from(parseCid(cid).multihash.bytes).toString('hex')}`).toString()

/** Adds a folder with `content` and a file of its own. */
async function addSite(api: QuorateClient, options: Partial<AddOptions> = {}): Promise<string> {
  const files = [content, randomBytes(10)].map((bytes, at) => ({ path: `${at}`, content: bytes }))
  const added = await Array.fromAsync(api.add(files, { ...options, wrapWithDirectory: true }))
  sites.file = added[0]!.cid!
  return added.at(-1)!.cid!
}

/** The holders of each root. */
async function search(peer: Daemon, cid: string): Promise<Record<string, string[]>> {
  const reports = await Array.fromAsync(peer.client.call(routes.pinsContaining, { params: { cid } }))
  const last = reports.at(-1)!
  assert.deepEqual([last.done, last.unasked, last.searched], [true, [], last.total])
  const found = reports.flatMap((report) => report.found)
  assert.equal(new Set(found.map((root) => root.cid)).size, found.length)
  return Object.fromEntries(found.map((root) => [root.cid, root.claims.map(({ holder }) => holder)]))
}

before(async () => {
  const env = { CLUSTER_SECRET: secret() }
  ;[server, client, other, kubo] = await Promise.all([
    Daemon.init({ name: 'server', env }),
    Daemon.init({ name: 'client', env: { ...env, CLUSTER_ROLE: 'client' } }),
    Daemon.init({ name: 'other', env: { ...env, CLUSTER_ROLE: 'client' } }),
    withoutKubo ? undefined : Kubo.init()
  ])
  if (kubo !== undefined) {
    const file = join(other.folder, 'service.json')
    const ipfshttp = { node_multiaddress: (await kubo.start()).api, connect_swarms_delay: '0s' }
    await writeFile(file, JSON.stringify({ ...JSON.parse(await readFile(file, 'utf8')), ipfs_connector: { ipfshttp } }))
  }
  await server.start().ready()
  if (kubo !== undefined) await server.admitKubo(other)
  await Promise.all([client, other].map((peer) => peer.start(['--bootstrap', server.address]).ready()))
  await succeed(server, 'owner', 'create', 'blog')
  blog = createClient({ baseUrl: server.api, owner: 'blog' })
})
after(async () => {
  await cleanUp([server, client, other])
  await kubo?.remove()
})

it('finds the pins and removed pins that only one peer has, by any spelling of the block', async () => {
  await until('all have reported their disks', async () => (await server.client.metrics('freespace')).length === 3)
  sites.server = await addSite(server.client, onlyAt(server))
  sites.client = await addSite(client.client, onlyAt(client))
  sites.other = await addSite(other.client, onlyAt(other))
  sites.removed = await addSite(client.client, onlyAt(client))
  await server.client.unpin(sites.removed)
  const direct = await addSite(server.client, onlyAt(server))
  await server.client.unpin(direct)
  await succeed(server, 'pin', 'purge', direct)
  await server.client.pin(direct, { ...onlyAt(server), mode: 'direct' })
  await server.client.protect(sites.other)
  const expected = {
    [sites.server]: ['operators'],
    [sites.client]: ['operators'],
    [sites.other]: ['operators'],
    [sites.removed]: ['trash']
  }
  assert.deepEqual(await search(server, sites.file), expected)
  assert.deepEqual(await search(client, withCodec('55', sites.file)), expected)
  assert.deepEqual(await search(other, direct), { [direct]: ['operators'] })
  assert.deepEqual(await search(server, absentCid()), {})
})

it('finds roots that no peer has, and what an owner has asked for or removed', async () => {
  const absent = absentCid()
  const asCbor = withCodec('71', absent)
  await server.client.pin(asCbor, onlyAt(other))
  await blog.pin(absent)
  assert.deepEqual(await search(client, absent), { [asCbor]: ['operators'], [absent]: ['owner-request'] })
  await server.client.unpin(asCbor)
  await blog.unpin(absent)

  const site = await addSite(blog)
  assert.deepEqual((await search(server, sites.file))[site], ['owner'])
  await blog.unpin(site)
  assert.ok((await search(server, sites.file))[site]?.includes('owner-trash'))
  await assert.rejects(Array.fromAsync(blog.call(routes.pinsContaining, { params: { cid: site } })), { status: 403 })
})

it('leads from a shard to its root, also in the trash', async () => {
  const large = randomBytes(3 << 20)
  const [first] = await Array.fromAsync(server.client.add([{ path: 'a', content: large.subarray(0, 1 << 18) }]))
  await server.client.unpin(first!.cid!)
  await succeed(server, 'pin', 'purge', first!.cid!)
  const root = await addSharded(server, large, { replicationFactorMin: 1, replicationFactorMax: 1 })
  const { [root]: ofRoot, ...shards } = await search(server, first!.cid!)
  assert.deepEqual([ofRoot, Object.values(shards)], [['operators'], [['root']]])
  await server.client.unpin(root)
  assert.deepEqual((await search(server, first!.cid!))[root], ['trash'])
})

it('prints the list, refuses other filters, and fails if a peer was not searched', async () => {
  const contains = ['pin', 'search', '--contains', sites.file]
  const { stdout } = await succeed(client, ...contains)
  assert.match(stdout, new RegExp(`${sites.other} is needed by:\n.*the operators.*\nIt is protected`))
  assert.match(stdout, /the trash of the owner blog.*Pins that contain \w+: 5\. Copies searched: \d+\n$/s)
  assert.match((await server.ctl(...contains, '--status', 'pinned')).stderr, /cannot be combined with --status/)

  await client.stop('SIGKILL')
  const partial = await server.ctl('--enc', 'json', ...contains)
  assert.equal(partial.code, 1)
  assert.match(partial.stderr, /warning: the copies on client were not all searched: /)
  const { found, unasked } = searchReportCodec.decode(JSON.parse(partial.stdout))
  assert.deepEqual(
    unasked.map(({ peer }) => peer),
    [client.id]
  )
  assert.ok(found.some(({ cid }) => cid === sites.other))
})
