/** Owners in backups, and in the commands for a stopped peer. The tests follow each other: one server is saved, and a server with a client is restored. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { gunzipSync } from 'node:zlib'
import { type AddOptions, createClient, type QuorateClient } from '@quorate/client'
import { generateIdentity } from '../../../packages/backup/test/support/identity.ts'
import { after, before, it } from '../../platform/suite.ts'
import { absentCid, readContent } from '../support/content.ts'
import { cleanUp, Daemon, run, secret, until } from '../support/daemon.ts'
import { succeed } from '../support/sharded.ts'

let [source, server, client]: Daemon[] = []
let folder = ''
const tokens = { blog: '', shop: '' }
const contents = new Map<string, Buffer>()
const cids = { shared: '', own: '', plain: '', first: '', second: '', queued: absentCid() }
let saved: Awaited<ReturnType<typeof describeOwners>>

const as = (peer: Daemon, owner: keyof typeof tokens): QuorateClient =>
  createClient({ baseUrl: peer.api, token: tokens[owner], timeoutMs: 60_000 })
const offline = (peer: Daemon, ...args: string[]) => run(peer.programs.service, ['--config', peer.folder, ...args])

async function backup(peer: Daemon, command: string, target: string, ...args: string[]) {
  const key =
    target === 'plain' ? (command === 'create' ? ['--omit=names'] : []) : ['--identity-file', join(folder, 'key')]
  const { stdout } = await succeed(peer, '--enc', 'json', 'backup', command, join(folder, target), ...key, ...args)
  return JSON.parse(stdout)
}

async function add(api: QuorateClient, content: Buffer, options: Partial<AddOptions> = {}): Promise<string> {
  const cid = (await Array.fromAsync(api.add([{ path: 'file', content }], options))).at(-1)!.cid!
  contents.set(cid, content)
  return cid
}

async function versionOf(peer: Daemon): Promise<string> {
  const pinset = await peer.client.backup.pinset()
  await Array.fromAsync(pinset.lines())
  return pinset.version
}

/** All that a restore must bring back, as the owners see it with their tokens. */
async function describeOwners(peer: Daemon) {
  const pinsOf = async (api: QuorateClient) =>
    (await Array.fromAsync(api.allocations({ consistency: 'linearizable' }))).map(({ allocations, ...pin }) => pin)
  const [blog, shop] = [as(peer, 'blog'), as(peer, 'shop')]
  return {
    pins: { blog: await pinsOf(blog), shop: await pinsOf(shop) },
    owners: await Array.fromAsync(peer.client.owners()),
    names: (await blog.names.list()).map(({ label, name, published }) => [label, name, published?.value]),
    versions: (await blog.versions.list('www')).versions,
    follows: (await Array.fromAsync(shop.follows.list())).map(({ path, cid }) => [path, cid]),
    holders: await Promise.all(
      [...contents.keys()].map(async (cid) =>
        (await peer.client.claims(cid)).claims.map(({ holder, id }) => [holder, id])
      )
    ),
    ofOperators: (await peer.client.allocation(cids.shared)).pin.name
  }
}

before(async () => {
  folder = await mkdtemp(join(tmpdir(), 'quorate-e2e-'))
  await writeFile(join(folder, 'key'), await generateIdentity())
  const env = { CLUSTER_SECRET: secret() }
  ;[source, server, client] = await Promise.all([
    Daemon.init({ name: 'source', env }),
    Daemon.init({ name: 'server', env }),
    Daemon.init({ name: 'client', env: { ...env, CLUSTER_ROLE: 'client' } })
  ])
  await Promise.all([source!.start().ready(), server!.start().ready()])
  await client!.start(['--bootstrap', server!.address]).ready()

  const admin = source!.client
  await admin.ownerCreate('blog', { quotaBytes: 10_000_000, maxPins: 100, maxCopies: 1 })
  for (const name of ['shop', 'idle']) await admin.ownerCreate(name)
  for (const owner of ['blog', 'shop'] as const) tokens[owner] = (await admin.tokenCreate({ role: 'pin', owner })).token
  const [blog, shop] = [as(source!, 'blog'), as(source!, 'shop')]
  const shared = randomBytes(600_000)
  cids.shared = await add(blog, shared, { name: 'of blog', metadata: { of: 'blog' } })
  await add(shop, shared, { name: 'of shop', metadata: { of: 'shop' }, expireAtMs: Date.now() + 86_400_000 })
  await admin.pin(cids.shared, { name: 'of operators', mode: 'direct' })
  cids.own = await add(blog, randomBytes(1000), { name: 'own' })
  cids.plain = await add(admin, randomBytes(1000), { name: 'plain' })
  await shop.pin(cids.queued, { name: 'queued' })

  const { name } = await blog.names.create('www')
  // The first version is one of the operators too, and the second is also an ordinary pin of its owner.
  cids.first = await add(admin, randomBytes(2000), { noPin: true })
  await admin.names.create('other')
  await admin.versions.publish('other', cids.first)
  cids.second = await add(blog, randomBytes(2000), { name: 'second' })
  for (const cid of [cids.first, cids.second]) await blog.versions.publish('www', cid, { keep: 3 })
  await shop.follows.add(`/ipns/${name}`)
  await admin.ownerSet('blog', { quotaBytes: 1000, maxPins: 1 })
  saved = await describeOwners(source!)
})
after(async () => {
  await cleanUp([source!, server!, client!])
  await rm(folder, { recursive: true, force: true })
})

it('saves a line for each holder of a CID, and its content once', async () => {
  await backup(source!, 'create', 'plain')
  const [file] = await readdir(join(folder, 'plain/pins'))
  const text = String(gunzipSync(await readFile(join(folder, 'plain/pins', file!))))
  const lines = text
    .trimEnd()
    .split('\n')
    .map((line) => JSON.parse(line))
  assert.deepEqual(
    lines.filter(({ cid }) => cid === cids.shared).map(({ type, owner, name, mode }) => [type, owner, name, mode]),
    [
      ['pin', undefined, 'of operators', 'direct'],
      ['owner-pin', 'blog', 'of blog', 'recursive'],
      ['owner-pin', 'shop', 'of shop', 'recursive']
    ]
  )
  const listed = await backup(source!, 'ls', 'plain')
  assert.equal(listed.pin_count, lines.length)
  assert.ok(listed.bytes > 600_000 && listed.bytes < 700_000, listed.bytes)

  // A change of only an owner's name for a pin is a change of the pinset.
  await as(source!, 'blog').pin(cids.shared, { name: 'renamed', metadata: { of: 'blog' } })
  saved = await describeOwners(source!)
  await backup(source!, 'create', 'plain')
  await backup(source!, 'prune', 'plain', '--keep-last', '1')
  await backup(source!, 'verify', 'plain')
})

it('restores only the chosen pins, with their owners', async () => {
  const { restored_count, notes } = await backup(server!, 'restore', 'plain', 'renamed')
  assert.deepEqual([restored_count, notes], [1, []])
  const owners = await Array.fromAsync(server!.client.owners())
  assert.deepEqual(
    owners.map(({ name, pins, quotaBytes }) => [name, pins, quotaBytes]),
    [['blog', 1, 1000]]
  )
  assert.deepEqual(
    (await server!.client.claims(cids.shared)).claims.map(({ id }) => id),
    ['blog']
  )
})

it('restores all of the owners through a client, also above their limits, and only once', async () => {
  await backup(source!, 'create', 'all', '--include', 'all')
  const first = await backup(client!, 'restore', 'all', '--include', 'all')
  assert.deepEqual([first.restored_count, first.present_count], [8, 1])
  assert.doesNotMatch(first.notes.join('\n'), /left out|lacks|ordinary/)
  // Restored tokens reach a client in the stream from its server.
  for (const owner of ['blog', 'shop'] as const)
    await until(`the client knows the token of ${owner}`, () => Array.fromAsync(as(client!, owner).allocations()))
  assert.deepEqual(await describeOwners(client!), saved)
  for (const [cid, content] of contents) assert.deepEqual(await readContent(server!, cid), content)

  const version = await versionOf(server!)
  for (const peer of [client!, server!]) {
    const { restored_count, notes } = await backup(peer, 'restore', 'all', '--include', 'all')
    assert.deepEqual([restored_count, notes], [0, []])
  }
  assert.deepEqual(await describeOwners(server!), saved)
  assert.equal(await versionOf(client!), version)
})

it('exports no pin of an owner, and says so. An import and a recovery keep the owners', async () => {
  const exportNames = async (): Promise<string[]> => {
    const refused = await offline(source!, 'state', 'export')
    assert.deepEqual([refused.code, refused.stdout], [1, ''])
    assert.match(refused.stderr, /cannot hold the owners of the cluster \(3\).*--without-owners/)
    const file = join(folder, 'pins.json')
    const { stderr } = await offline(source!, 'state', 'export', '--without-owners', '-f', file)
    assert.match(stderr, /will not have the owners/)
    return (await readFile(file, 'utf8'))
      .trimEnd()
      .split('\n')
      .map((line) => JSON.parse(line).name)
      .sort()
  }
  assert.deepEqual(await exportNames(), ['of operators', 'other', 'plain'])
  await source!.stop('SIGKILL')
  assert.deepEqual(await exportNames(), ['of operators', 'other', 'plain'])

  await writeFile(join(folder, 'owned.json'), JSON.stringify({ cid: cids.own, type: 'owner-pin', owner: 'blog' }))
  assert.match(
    (await offline(source!, 'state', 'import', '--force', join(folder, 'owned.json'))).stderr,
    /pin of an owner/
  )
  assert.equal((await offline(source!, 'recover', '--peers', source!.id, '--yes')).code, 0)
  assert.equal((await offline(source!, 'state', 'import', '--force', join(folder, 'pins.json'))).code, 0)
  await source!.start().ready()
  assert.match(source!.log, /pinned\W+0\b.*unpinned\W+0\b/)
  assert.deepEqual(await describeOwners(source!), saved)
})

it('lists the owners of a server that joins another cluster apart from its pins', async () => {
  await source!.stop()
  await source!.start(['--bootstrap', server!.address]).ready()
  const read = (name: string): Promise<string> => readFile(join(source!.folder, 'raft.old.0', name), 'utf8')
  assert.ok(!(await read('pins.txt')).includes(cids.own))
  const lines = (await read('owners.txt')).replaceAll('blog', 'again').split('\n')
  const [create = '', pin = ''] = lines.filter((line) => /^owner create again|again.*--name=own /.test(line))
  await succeed(server!, ...create.split(' '))
  assert.partialDeepStrictEqual(await server!.client.owner('again'), { quotaBytes: 1000, maxPins: 1, maxCopies: 1 })
  await server!.client.ownerSet('again', { quotaBytes: 0 })
  await succeed(server!, ...pin.split(' '))
  assert.equal((await server!.client.owner('again')).pins, 1)
})
