/** Backups, exports, the trash, shards, names and mirrors keep private content from a gateway's anonymous callers. */

import assert from 'node:assert/strict'
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type AddOptions, createClient, type QuorateClient } from '@quorate/client'
import { after, before, describe, it } from '../../platform/suite.ts'
import { untilStatus } from '../support/content.ts'
import { Daemon, freePort, run, secret, until } from '../support/daemon.ts'
import { joinWan, startDatacenter } from '../support/datacenters.ts'

async function ctl(peer: Daemon, ...words: string[]): Promise<string> {
  const { code, stdout, stderr } = await peer.ctl(...words)
  assert.equal(code, 0, `${words.join(' ')}: ${stdout}${stderr}`)
  return (stderr + stdout).trim()
}

const add = async (client: QuorateClient, text: string, options: Partial<AddOptions> = {}): Promise<string> =>
  (await Array.fromAsync(client.add([{ path: 'file', content: Buffer.from(text) }], options))).at(-1)!.cid!

const isPrivate = async (client: QuorateClient, cid: string): Promise<boolean> =>
  (await client.allocation(cid)).pin.private === true

async function write({ files }: QuorateClient, path: string): Promise<string> {
  await files.write(path, Buffer.from(`the text of ${path}`), { create: true, parents: true })
  return (await files.stat(path)).cid
}

describe('private content', () => {
  const parts = new AsyncDisposableStack()
  const gateways = new Map<Daemon, number>()
  let folder: string
  let source: Daemon
  let ann: QuorateClient
  const cids = { open: '', hidden: '', owned: '', sharded: '', secret: '', site: '', handedOut: '' }

  async function start(name: string): Promise<Daemon> {
    const port = await freePort()
    const gateway = { CLUSTER_GATEWAY_HTTPLISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${port}` }
    const peer = await Daemon.init({ name, env: { CLUSTER_SECRET: secret(), CLUSTER_KEEPREMOVED: '1h', ...gateway } })
    parts.defer(() => peer.remove())
    gateways.set(peer, port)
    return await peer.start().ready()
  }
  async function isServed(peer: Daemon, cid: string): Promise<boolean> {
    const response = await fetch(`http://127.0.0.1:${gateways.get(peer)}/ipfs/${cid}?format=raw`)
    await response.arrayBuffer()
    return response.ok
  }
  const untilServed = (peer: Daemon, cid: string, wanted = true) =>
    until(`${cid} is ${wanted ? 'served' : 'withheld'}`, async () => (await isServed(peer, cid)) === wanted)

  before(async () => {
    folder = await mkdtemp(join(tmpdir(), 'quorate-privacy-'))
    parts.defer(() => rm(folder, { recursive: true, force: true }))
    source = await start('source')
    const { client, api } = source
    await client.ownerCreate('ann')
    ann = createClient({ baseUrl: api, token: (await client.tokenCreate({ role: 'pin', owner: 'ann' })).token })
    cids.open = await add(client, 'open')
    cids.secret = await write(client, '/notes/secret')
    cids.site = await write(client, '/site/index.html')
  })
  after(() => parts.disposeAsync())

  it('leaves a target readable for earlier releases while only trees are private', async () => {
    await ctl(source, 'backup', 'create', join(folder, 'backup'))
    assert.match(await readFile(join(folder, 'backup', 'quorate-backup.json'), 'utf8'), /"version":1/)
  })

  it('stays private in each form of a snapshot, in the trash, and in a list that is imported', async () => {
    const { client } = source
    const [{ root }, { cid: notes }] = [await client.files.status(), await client.files.stat('/notes')]
    for (const snapshot of [notes, root, `/ipfs/${root}/notes/secret`])
      assert.match(await ctl(source, 'pin', 'add', '--wait', snapshot), /is pinned privately.*\| Private:/s)
    assert.match(await ctl(source, 'pin', 'why', notes), /the operators.*\| Private/)
    await client.unpin(notes)
    await ctl(source, 'pin', 'restore', notes)
    for (const cid of [root, cids.secret]) await client.unpin(cid)
    await writeFile(join(folder, 'list.json'), await ctl(source, '--enc', 'json', 'pin', 'ls'))
    await ctl(source, 'pin', 'import', join(folder, 'list.json'))
    await client.unpin(root)
    assert.deepEqual([await isPrivate(client, notes), await isPrivate(client, cids.open)], [true, false])
    for (const cid of [root, notes, cids.secret]) assert.equal(await isServed(source, cid), false)
  })

  it('is withheld and published with all its shards', async () => {
    const { client } = source
    cids.sharded = await add(client, 'sharded', { shard: true })
    for (const flag of ['--private', '--public', '--private']) {
      await ctl(source, 'pin', 'add', flag, cids.sharded)
      const { pin } = await client.allocation(cids.sharded)
      assert.deepEqual([pin.type, await isPrivate(client, pin.reference!)], ['meta-pin', flag === '--private'])
      await untilServed(source, cids.sharded, flag === '--public')
    }
  })

  it('is published by a name, without the folders around it', async () => {
    const { client } = source
    const [{ root }, { cid: site }] = [await client.files.status(), await client.files.stat('/site')]
    await client.names.create('www')
    assert.match(await ctl(source, 'name', 'publish', 'www', `/ipfs/${root}/site`), /points directly.*public pin/s)
    assert.equal((await client.names.list())[0]!.published?.value, `/ipfs/${site}`)
    await untilServed(source, cids.site)
    for (const cid of [root, cids.secret]) assert.equal(await isServed(source, cid), false)

    const draft = await add(ann, 'draft', { private: true, name: 'draft' })
    await ann.names.create('blog')
    assert.match((await ann.names.publish('blog', draft)).warning!, /had a private pin/)
    assert.equal((await ann.allocation(draft)).pin.name, 'draft')
    await untilServed(source, draft)
  })

  it('is published by a name although its blocks are still public as garbage', async () => {
    const { client } = source
    const cid = await add(client, 'moved into the tree', { noPin: true })
    await ctl(source, 'files', 'cp', `/ipfs/${cid}`, '/moved')
    await client.names.create('moved')
    assert.match((await client.names.publish('moved', cid)).warning ?? '', /now has a public pin/)
  })

  it('is not published by a follow of a name that points to it', async () => {
    const { client } = source
    const cid = await add(client, 'withdrawn')
    const { name } = await client.names.create('other')
    await client.names.publish('other', cid)
    await untilStatus([source], cid, 'pinned')
    await client.pin(cid, { private: true })
    await untilServed(source, cid, false)
    assert.match((await client.names.list()).find(({ label }) => label === 'other')!.content!.reason, /is private/)
    await assert.rejects(client.follows.add(`/ipns/${name}`, { private: false }), /cannot be made public/)
    await client.follows.add(`/ipns/${name}`)
    assert.equal(await isPrivate(client, cid), true)
    cids.hidden = cid
  })

  it('comes back from a backup as it was, and a second restore changes no privacy', async () => {
    cids.owned = await add(ann, 'owned', { private: true })
    await ctl(source, 'files', 'public', 'on', '--owner', 'ann')
    cids.handedOut = await write(ann, '/handed-out')
    const target = join(folder, 'backup')
    await ctl(source, 'backup', 'create', '--omit=names', target)
    assert.match(await readFile(join(target, 'quorate-backup.json'), 'utf8'), /"version":2/)

    const peer = await start('restored')
    const { open, site, handedOut, ...withheld } = cids
    await ctl(peer, 'files', 'public', 'on')
    const refused = await peer.ctl('backup', 'restore', target)
    assert.match(refused.stdout, /the saved tree is private, and the cluster's tree is public/)
    await ctl(peer, 'files', 'public', 'off')
    assert.match(await ctl(peer, 'backup', 'restore', target, '--public'), /--public changes nothing/)
    for (const cid of [open, site, handedOut]) await untilServed(peer, cid)
    for (const [kind, cid] of Object.entries(withheld)) assert.equal(await isServed(peer, cid), false, kind)

    await peer.client.pin(open, { private: true })
    await peer.client.pin(cids.hidden, { private: false })
    await ctl(peer, 'backup', 'restore', target)
    assert.deepEqual([await isPrivate(peer.client, open), await isPrivate(peer.client, cids.hidden)], [true, false])
  })

  it('stays private in an export, also if the file does not say so of a tree', async () => {
    const [file, peer] = [join(folder, 'export.json'), await start('imported')]
    const named = await add(source.client, 'a public pin', { name: 'files' })
    const state = async ({ programs, folder }: Daemon, ...words: string[]): Promise<void> => {
      const { code, stderr } = await run(programs.service, ['--config', folder, 'state', ...words])
      assert.equal(code, 0, stderr)
    }
    await state(source, 'export', '--without-owners', '--file', file)
    const { root } = await source.client.files.status()
    const lines = (await readFile(file, 'utf8')).split('\n')
    const older = lines.map((line) => (line.includes(`"cid":"${root}"`) ? line.replace(',"private":true', '') : line))
    await writeFile(file, older.join('\n'))
    await peer.stop()
    await state(peer, 'import', '--force', file)
    await peer.start().ready()
    const all = [root, cids.hidden, cids.sharded, cids.open, named]
    assert.deepEqual(await Array.fromAsync(all, (cid) => isPrivate(peer.client, cid)), [true, true, true, false, false])
  })

  it('is private in a mirror for as long as at its source', async () => {
    const dc1 = await startDatacenter(parts, 'dc1', 1)
    const dc2 = await startDatacenter(parts, 'dc2', 1, { mirrors: ['dc1'] })
    await joinWan(dc1, dc2)
    const [[first], [mirror]] = [dc1.servers, dc2.servers] as unknown as [[Daemon], [Daemon]]
    const cid = await add(first.client, 'mirrored', { private: true })
    await untilStatus([mirror], cid, 'pinned')
    assert.equal(await isPrivate(mirror.client, cid), true)
    for (const wanted of [false, true]) {
      await first.client.pin(cid, { private: wanted })
      await until('the copy follows', async () => (await isPrivate(mirror.client, cid)) === wanted)
    }
  })
})
