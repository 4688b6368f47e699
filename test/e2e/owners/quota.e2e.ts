/** The limits of owners, on a server and a client. Each case has its own owner. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { readFile, writeFile } from 'node:fs/promises'
import { type AddressInfo, createServer } from 'node:net'
import { join } from 'node:path'
import { after, before, describe, it, type TestContext } from 'node:test'
import { createClient, type QuorateClient } from '@quorate/client'
import type { AddOptions, OwnerChanges } from '@quorate/client/api'
import { archive } from '../../../packages/ipfs/test/blocks.ts'
import { absentCid, folderBytes, inlineCid, readContent, untilStatus } from '../support/content.ts'
import { cleanUp, Daemon, secret, until } from '../support/daemon.ts'
import { Kubo, withoutKubo } from '../support/kubo.ts'

const all = Array.fromAsync.bind(Array) as <T>(items: AsyncIterable<T>) => Promise<T[]>
const MB = 1_000_000
const overQuota = { code: 'over-quota', message: /uses .+ of its quota of / }

let server: Daemon
let client: Daemon
let admin: QuorateClient
let owners = 0

before(async () => {
  const env = { CLUSTER_SECRET: secret(), CLUSTER_KEEPREMOVED: '1h' }
  ;[server, client] = await Promise.all([
    Daemon.init({ name: 'server', env }),
    Daemon.init({ name: 'client', env: { ...env, CLUSTER_ROLE: 'client' } })
  ])
  await server.start().ready()
  await client.start(['--bootstrap', server.address]).ready()
  admin = server.client
  await until('both peers take pins', () =>
    admin.pin(inlineCid(0), { replicationFactorMin: 2, replicationFactorMax: 2 })
  )
})
after(() => cleanUp([server, client]))

async function newOwner(limits: OwnerChanges, peer = client) {
  const name = `owner${++owners}`
  await admin.ownerCreate(name, limits)
  const { token } = await client.client.tokenCreate({ role: 'pin', owner: name })
  const usage = async (): Promise<[pins: number, bytes: number]> => {
    const { pins, bytes } = await admin.owner(name)
    return [pins, bytes]
  }
  return { name, token, usage, owner: createClient({ baseUrl: peer.api, token }) }
}

/** Content below 256 KiB is one block of exactly its size. */
async function add(
  who: QuorateClient,
  content: number | Uint8Array | AsyncIterable<Uint8Array>,
  options: Partial<AddOptions> = {}
): Promise<string> {
  const file = { path: 'file', content: typeof content === 'number' ? randomBytes(content) : content }
  return (await all(who.add([file], { cidVersion: 1, rawLeaves: true, ...options }))).at(-1)!.cid!
}

const absent = (length: number): { cid: string }[] => Array.from({ length }, () => ({ cid: absentCid() }))

/** @returns the error of a pin by CID; empty if it is pinned */
async function outcomeOf(owner: QuorateClient, cid: string): Promise<string> {
  await all(owner.pinMany([{ cid }]))
  const { error } = await until(`${cid} is measured`, async () =>
    Object.values((await owner.status(cid)).peerMap).find(({ status }) => /^pin(?:ned|_error)$/.test(status))
  )
  return error
}

for (const kind of ['server', 'client']) {
  const peer = (): Daemon => (kind === 'server' ? server : client)

  it(`counts each upload once, up to the last byte, on a ${kind}`, async () => {
    const { owner, usage } = await newOwner({ quotaBytes: 1000 }, peer())
    const content = randomBytes(600)
    await untilStatus([server, client], await add(owner, content), 'pinned')
    await add(owner, content, { name: 'again' })
    assert.deepEqual(await usage(), [1, 600])
    await assert.rejects(add(owner, 401), { code: 'over-quota', message: /uses 600 B.* of its quota of 1(\.0+)? kB/ })
    await add(owner, 400)
    await add(owner, 5000, { onlyHash: true })
    assert.deepEqual(await usage(), [2, 1000])
  })

  it(`stops an endless upload at the quota, on a ${kind}`, async () => {
    const { owner, usage } = await newOwner({ quotaBytes: 2 * MB }, peer())
    const bytesBefore = await folderBytes(peer().folder)
    async function* endless(): AsyncGenerator<Uint8Array> {
      for (;;) yield randomBytes(MB)
    }
    await assert.rejects(add(owner, endless()), overQuota)
    assert.ok((await folderBytes(peer().folder)) - bytesBefore < 6 * MB)
    assert.deepEqual(await usage(), [0, 0])
    await add(owner, MB)
  })
}

it('commits no more than the quota for parallel uploads at two peers', async () => {
  const { token, usage } = await newOwner({ quotaBytes: 3500 })
  const uploads = [server, client].flatMap(({ api }) =>
    Array.from({ length: 6 }, () => add(createClient({ baseUrl: api, token }), 1000))
  )
  const refused = (await Promise.allSettled(uploads)).flatMap((one) => (one.status === 'rejected' ? one.reason : []))
  assert.deepEqual(
    refused.map(({ code }) => code),
    Array(9).fill('over-quota')
  )
  assert.deepEqual(await usage(), [3, 3000])
})

it('counts the content of another owner in full', async () => {
  const [first, second] = [await newOwner({}), await newOwner({ quotaBytes: 1000 })]
  const [small, large] = [await add(first.owner, 700), await add(first.owner, 301)]
  assert.equal(await outcomeOf(second.owner, small), '')
  assert.match(await outcomeOf(second.owner, large), overQuota.message)
  await second.owner.unpin(large)
  assert.deepEqual([await first.usage(), await second.usage()].flat(), [2, 1001, 1, 700])
})

it('counts what the trash keeps, until it is purged', async () => {
  const { owner, usage } = await newOwner({ quotaBytes: 1000 })
  const cid = await add(owner, 800)
  await owner.unpin(cid)
  assert.deepEqual(await usage(), [0, 800])
  await assert.rejects(add(owner, 800), overQuota)
  await all(owner.restorePins({ cids: [cid] }))
  assert.deepEqual(await usage(), [1, 800])
  await owner.unpin(cid)
  await all(owner.purgePins({ all: true }))
  await add(owner, 1000)
})

it('counts blocks without a pin, and not again when they are pinned', async () => {
  const { owner, usage } = await newOwner({ quotaBytes: 1000 })
  const cid = await add(owner, 800, { noPin: true })
  assert.deepEqual([await usage(), await all(owner.allocations())], [[0, 800], []])
  await assert.rejects(add(owner, 800, { noPin: true }), overQuota)
  await owner.pin(cid)
  assert.deepEqual(await usage(), [1, 800])
})

it('counts versions and follows', async () => {
  const { owner, usage } = await newOwner({ quotaBytes: 1000 })
  await owner.names.create('www')
  const upload = (bytes: number) =>
    all(owner.versions.upload('www', [{ path: 'a', content: randomBytes(bytes) }], { cidVersion: 1 }))
  for (const bytes of [300, 400]) await owner.versions.publish('www', (await upload(bytes)).at(-1)!.cid!, { keep: 2 })
  await assert.rejects(upload(301), overQuota)
  assert.deepEqual(await usage(), [2, 700])
  const path = `/ipns/${(await admin.names.create('news')).name}`
  await admin.names.publish('news', await add(admin, 301))
  await assert.rejects(owner.follows.add(path), overQuota)
  assert.deepEqual(await all(owner.follows.list()), [])
  await admin.names.publish('news', await add(admin, 300))
  await until('the follow begins', () => owner.follows.add(path))
  assert.deepEqual(await usage(), [3, 1000])
})

it('limits the number of pins, also of those that wait', async () => {
  const { owner, usage } = await newOwner({ maxPins: 2 })
  const cid = await add(owner, 10)
  const answers = await all(owner.pinMany(absent(3)))
  assert.equal(answers.filter(({ error }) => /has 2 pins, and its limit is 2/.test(error ?? '')).length, 2)
  const full = { code: 'over-quota', message: /has 2 pins, and its limit is 2/ }
  await assert.rejects(add(owner, 10), full)
  await assert.rejects(owner.pin(inlineCid(1)), full)
  await owner.pin(cid, { name: 'renamed' })
  await owner.unpin(cid)
  await add(owner, 10)
  assert.match(JSON.stringify(await all(owner.restorePins({ cids: [cid] }))), full.message)
  assert.deepEqual(await usage(), [2, 20])
})

it('caps the copies of -1, and refuses more than the limit', async () => {
  const { owner } = await newOwner({ maxCopies: 1 })
  const everywhere = { replicationFactorMin: -1, replicationFactorMax: -1 }
  const cids = [await add(owner, 10), await add(owner, 10, everywhere), inlineCid(2), inlineCid(3)]
  await owner.pin(cids[2]!)
  await owner.pin(cids[3]!, everywhere)
  for (const cid of cids) {
    const { pin } = await until('it is in the pinset', () => admin.allocation(cid))
    assert.deepEqual([pin.replicationFactorMax, pin.allocations.length], [1, 1])
  }
  const two = { replicationFactorMin: 1, replicationFactorMax: 2 }
  const refused = /cannot keep 2 copies: the limit of the owner \w+ is 1/
  await assert.rejects(owner.pin(cids[0]!, two), refused)
  await assert.rejects(add(owner, 10, two), refused)
})

it('removes an owner whose trash or uploads keep content only if that is confirmed', async () => {
  for (const peer of [server, client]) {
    const { name, owner } = await newOwner({})
    const cid = await add(owner, 500)
    await owner.unpin(cid)
    const refused = await peer.ctl('owner', 'rm', name)
    assert.notEqual(refused.code, 0)
    assert.match(refused.stdout + refused.stderr, new RegExp(`its trash keeps, such as ${cid}.*--purge-trash`))
    const statusOf = async (query: string) =>
      (await fetch(`${peer.api}/owners/${name}${query}`, { method: 'DELETE' })).status
    assert.deepEqual(
      [await statusOf(''), await statusOf('?purge-trash=false'), await statusOf('?purge-trash=maybe')],
      [409, 409, 400]
    )
    await admin.repoGc()
    await all(owner.restorePins({ cids: [cid] }))
    assert.equal((await readContent(peer, cid)).length, 500)
    await assert.rejects(peer.client.ownerRemove(name, { purgeTrash: true }), /still has pins/)
    await owner.unpin(cid)
    assert.equal((await peer.ctl('owner', 'rm', name, '--purge-trash')).code, 0)
    await assert.rejects(peer.client.ownerRemove(name), { code: 'owner-not-found' })

    const uploader = await newOwner({})
    await add(uploader.owner, 500, { noPin: true })
    await assert.rejects(peer.client.ownerRemove(uploader.name), /upload without a pin/)
    await peer.client.ownerRemove(uploader.name, { purgeTrash: true })
  }
})

it('deletes nothing when the limits are lowered', async () => {
  const { name, owner, usage } = await newOwner({})
  const cids = [await add(owner, 500), await add(owner, 500)]
  await admin.ownerSet(name, { quotaBytes: 100, maxPins: 1, maxCopies: 1 })
  await assert.rejects(add(owner, 1), overQuota)
  await all(owner.pinMany([{ cid: cids[0]!, name: 'renamed' }], { merge: true }))
  await assert.rejects(admin.ownerRemove(name), { code: 'owner-in-use' })
  await admin.repoGc()
  for (const cid of cids) await untilStatus([server, client], cid, 'pinned')
  for (const cid of cids) assert.equal((await readContent(client, cid)).length, 500)
  assert.deepEqual([await usage(), (await owner.allocation(cids[0]!)).pin.name], [[2, 1000], 'renamed'])
})

it('does not let the queue of one owner starve another, or the operators', async () => {
  const [busy, other] = [await newOwner({}), await newOwner({})]
  const answers = await all(busy.owner.pinMany(absent(500)))
  assert.deepEqual(new Set(answers.map(({ error }) => error || '')), new Set(['']))
  const cid = await add(admin, 10)
  await untilStatus([server, client], cid, 'pinned')
  assert.equal(await outcomeOf(other.owner, cid), '')
  assert.deepEqual(await busy.usage(), [500, 0])
})

it('connects to the private origins of the operators, and not to those of an owner', async (t: TestContext) => {
  // A private node connects to no origin. This one knows no other node and no router.
  const peer = await Daemon.init({ name: 'public', env: { CLUSTER_EMBEDDED_NETWORK: 'public' } })
  t.after(() => peer.remove())
  const file = join(peer.folder, 'service.json')
  const config = JSON.parse(await readFile(file, 'utf8'))
  Object.assign(config.ipfs_connector.embedded, { bootstrap_multiaddress: [], routers: [] })
  await writeFile(file, JSON.stringify(config))
  const operators = (await peer.start().ready()).client
  const reached = new Set<string>()
  async function originsOf(who: string): Promise<{ origins: string[] }> {
    const listener = createServer((socket) => reached.add(who) && socket.destroy())
    await once(listener.listen(0, '127.0.0.1'), 'listening')
    t.after(() => listener.close())
    const address = `/ip4/127.0.0.1/tcp/${(listener.address() as AddressInfo).port}`
    const id = who === 'owner' ? server.id : client.id
    return { origins: [`${address}/p2p/${id}`, `${address}/http/p2p/${id}`] }
  }
  await operators.ownerCreate('blog')
  const { token } = await operators.tokenCreate({ role: 'pin', owner: 'blog' })
  const owner = createClient({ baseUrl: peer.api, token })
  const ofOwner = await originsOf('owner')
  const cid = await add(owner, 10)
  await owner.pin(cid, ofOwner)
  assert.deepEqual((await operators.allocation(cid)).pin.origins, [])
  await owner.pin(absentCid(), ofOwner)
  await operators.pin(absentCid(), await originsOf('operators'))
  await until('an origin is reached', () => reached.size > 0)
  assert.deepEqual([...reached], ['operators'])
})

it('lets an owner read what a member has, and stores nothing for that', async () => {
  const { token } = await newOwner({ quotaBytes: 1 })
  const read = (cid: string) => fetch(`${client.api}/ipfs/${cid}`, { headers: { authorization: `Bearer ${token}` } })
  const content = randomBytes(3 * MB)
  const cid = await add(admin, content, { replicationFactorMin: 1, replicationFactorMax: 1, local: true })
  const bytesBefore = await folderBytes(client.folder)
  assert.ok(content.equals(await (await read(cid)).bytes()))
  assert.ok((await folderBytes(client.folder)) - bytesBefore < MB)
  assert.match(await (await read(absentCid())).text(), /no member of the cluster has the block/)
})

describe('with content from Kubo', { skip: withoutKubo }, () => {
  let kubo: Kubo
  before(async () => {
    kubo = await (await Kubo.init()).start()
    await kubo.ipfs('swarm', 'connect', (await admin.id()).ipfs.addresses[0]!)
  })
  after(() => kubo.remove())

  async function stored(content: Uint8Array | string, ...command: string[]): Promise<string> {
    await writeFile(join(kubo.folder, 'input'), content)
    return await kubo.ipfs(...command, join(kubo.folder, 'input'))
  }
  const file = (bytes: number): Promise<string> => stored(randomBytes(bytes), 'add', '-Q', '--cid-version=1')
  /** A folder that claims this size for its one entry. */
  function lying(cid: string, Tsize: number): Promise<string> {
    const node = { Data: { '/': { bytes: 'CAE' } }, Links: [{ Hash: { '/': cid }, Name: 'a', Tsize }] }
    return stored(JSON.stringify(node), 'dag', 'put', '--store-codec=dag-pb')
  }
  const sizeOf = async (cid: string): Promise<number> =>
    JSON.parse(await kubo.ipfs('dag', 'stat', '--progress=false', '--enc=json', cid)).TotalSize
  const rpc = async (command: string): Promise<Uint8Array> =>
    await (await fetch(`http://127.0.0.1:${kubo.api.split('/').at(-1)}/api/v0/${command}`, { method: 'POST' })).bytes()
  const carOf = (cid: string): Promise<Uint8Array> => rpc(`dag/export?arg=${cid}`)

  it('measures a pin by CID, whatever its blocks say, and stops the fetch at the quota', async () => {
    const { owner, usage } = await newOwner({ quotaBytes: 2 * MB })
    const [small, large] = [await lying(await file(MB), 1e12), await lying(await file(60 * MB), 1)]
    assert.equal(await outcomeOf(owner, small), '')
    await untilStatus([server, client], small, 'pinned')
    const bytesBefore = await folderBytes(server.folder)
    assert.match(await outcomeOf(owner, large), /uses 1(\.0+)? MB.* of its quota of 2(\.0+)? MB/)
    assert.ok((await folderBytes(server.folder)) - bytesBefore < 20 * MB)
    assert.deepEqual(await usage(), [2, await sizeOf(small)])
    await assert.rejects(admin.allocation(large), { code: 'pin-not-found' })
  })

  it('measures a CAR file, and refuses one that lacks blocks', async () => {
    const { owner, usage } = await newOwner({ quotaBytes: MB })
    const [small, large] = [await lying(await file(600_000), 1e12), await lying(await file(600_000), 1)]
    const root = { cid: large, bytes: await rpc(`block/get?arg=${large}`) }
    await assert.rejects(add(owner, archive([large], [root]), { format: 'car' }), /lacks block/)
    assert.equal(await add(owner, await carOf(small), { format: 'car' }), small)
    await assert.rejects(add(owner, await carOf(large), { format: 'car' }), overQuota)
    assert.deepEqual(await usage(), [1, await sizeOf(small)])
  })
})
