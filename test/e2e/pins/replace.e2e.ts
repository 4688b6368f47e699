/** Replacing one pin by another, on two servers and a client. Most requests go to the client, so that they pass all calls between the roles. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { createClient, type QuorateClient } from '@quorate/client'
import type { PinOptions } from '@quorate/client/api'
import { after, before, it } from '../../platform/suite.ts'
import { allocationsOf, inlineCid, rawCid, readContent } from '../support/content.ts'
import { cleanUp, Daemon, freePort, secret, until } from '../support/daemon.ts'
import { succeed } from '../support/sharded.ts'

const peers: Daemon[] = []
const ports = { proxy: 0, pinning: 0 }
let client: Daemon
let admin: QuorateClient

before(async () => {
  ports.proxy = await freePort()
  ports.pinning = await freePort()
  const env = { CLUSTER_SECRET: secret(), CLUSTER_STATESYNCINTERVAL: '300ms' }
  const ofClient = {
    CLUSTER_ROLE: 'client',
    CLUSTER_IPFSPROXY_LISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${ports.proxy}`,
    CLUSTER_PINSVCAPI_HTTPLISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${ports.pinning}`
  }
  for (const name of ['one', 'two']) peers.push(await Daemon.init({ name, env }))
  peers.push(await Daemon.init({ name: 'client', env: { ...env, ...ofClient } }))
  await peers[0]!.start().ready()
  for (const peer of peers.slice(1)) await peer.start(['--bootstrap', peers[0]!.address]).ready()
  client = peers[2]!
  admin = client.client
})
after(() => cleanUp(peers))

async function post(url: string, body?: FormData | Buffer<ArrayBuffer> | string, token?: string) {
  const headers = token === undefined ? {} : { Authorization: `Bearer ${token}` }
  const response = await fetch(url, { method: 'POST', headers, ...(body && { body }) })
  // biome-ignore lint/suspicious/noExplicitAny: the answers of several APIs
  return { status: response.status, json: (await response.json()) as any }
}

function proxy(command: string, file?: Uint8Array | string, token?: string) {
  const form = new FormData()
  if (file !== undefined) form.set('file', new Blob([Buffer.from(file)]))
  return post(`http://127.0.0.1:${ports.proxy}/api/v0/${command}`, file === undefined ? undefined : form, token)
}

/** Replaces a pin by content that lacks blocks. The request waits for them, so the caller gives it up. */
async function updateInVain(old: string, next: string): Promise<void> {
  const leaving = new AbortController()
  const url = `http://127.0.0.1:${ports.proxy}/api/v0/pin/update?arg=${old}&arg=${next}`
  const request = assert.rejects(fetch(url, { method: 'POST', signal: leaving.signal }), { name: 'AbortError' })
  await until(`${old} is replaced`, async () => (await holders(old)).includes('superseded'))
  leaving.abort()
  await request
}

const replace = (old: string, pin: object, token?: string) =>
  post(`http://127.0.0.1:${ports.pinning}/pins/${old}`, JSON.stringify(pin), token)

const supply = (block: Uint8Array) => proxy('block/put', block)

/** Stores a root that links to blocks, and those of the blocks that are available. Nothing is pinned. */
async function version(available: readonly Buffer[], missing: readonly Buffer[] = []): Promise<string> {
  for (const block of available) await supply(block)
  const links = [...available, ...missing].map((block) => ({ '/': rawCid(block) }))
  return (await proxy('dag/put', JSON.stringify(links))).json.Cid['/']
}

async function pinned(blocks: readonly Buffer[], options: Partial<PinOptions> = {}, api = admin): Promise<string> {
  const cid = await version(blocks)
  await api.pin(cid, options)
  await untilPinned(cid, api)
  return cid
}

const untilPinned = (cid: string, api = admin) =>
  until(`${cid} has its copies`, async () =>
    Object.values((await api.status(cid)).peerMap).every(({ status }) => status === 'pinned' || status === 'remote')
  )

const holders = async (cid: string, api = admin) => (await api.claims(cid)).claims.map(({ holder }) => holder)
const untilReleased = (cid: string) => until(`${cid} has no claim`, async () => (await holders(cid)).length === 0)
const untilInTrash = (cid: string) =>
  until(`${cid} is in the trash`, async () => (await holders(cid)).join() === 'trash')
const block = (bytes = 1000): Buffer => randomBytes(bytes)

async function collect(): Promise<void> {
  await until('no copy is being removed', async () => {
    const { copies } = await admin.statusCount()
    return !copies.unpin_queued && !copies.unpinning
  })
  await admin.repoGc()
}

const isStored = async (bytes: Buffer): Promise<boolean> =>
  (await proxy(`block/stat?offline=true&arg=${rawCid(bytes)}`)).status === 200

for (const [route, swap] of Object.entries({
  'pin/update': updateInVain,
  'the Pinning Service API': async (old: string, next: string) =>
    assert.equal((await replace(old, { cid: next })).status, 202)
})) {
  it(`keeps the old content until the new one is whole, with ${route}`, async () => {
    const [shared, dropped, late] = [block(), block(), block()]
    const old = await pinned([shared, dropped], { name: 'site', replicationFactorMin: 2, replicationFactorMax: 2 })
    const next = await version([shared], [late])
    const stopping = new AbortController()
    const events = admin.events({ types: ['state', 'pin', 'unpin'], signal: stopping.signal })
    await events.next()
    await swap(old, next)
    const told = [(await events.next()).value!.event, (await events.next()).value!.event]
    stopping.abort()
    assert.deepEqual([told[0].type, told[1]], ['pin', { type: 'unpin', cid: old, name: 'site' }])

    for (const peer of peers) {
      assert.deepEqual(await allocationsOf(peer, 'linearizable'), new Set([next]))
      assert.deepEqual(await Array.fromAsync(peer.client.statusAll(), ({ cid }) => cid), [next])
      assert.deepEqual((await peer.client.searchPins({ name: 'site' })).pins.length, 1)
      // A client hears the number of pins from its server a moment later.
      await until('one pin is counted', async () => (await peer.client.statusCount()).pins === 1)
      for (const { status } of Object.values((await peer.client.status(old)).peerMap)) assert.equal(status, 'unpinned')
      for (const method of ['allocation', 'unpin', 'protect'] as const)
        await assert.rejects(peer.client[method](old), { code: 'pin-not-found' })
    }
    assert.match((await succeed(client, 'pin', 'why', old)).stdout, new RegExp(`the replacement by ${next}`))
    assert.match(
      (await client.ctl('doctor')).stdout,
      new RegExp(`warning pins .*site \\(${old}\\) was replaced by ${next}`)
    )
    await collect()
    for (const bytes of [shared, dropped]) assert.deepEqual(await readContent(client, rawCid(bytes)), bytes)

    await supply(late)
    await admin.recover(next)
    await untilReleased(old)
    await until('the old content is collected', async () => (await collect().then(() => isStored(dropped))) === false)
    for (const bytes of [shared, late]) assert.deepEqual(await readContent(client, rawCid(bytes)), bytes)
    await admin.unpin(next)
  })
}

it('lets the old content wait for the newest version, also after kill -9, and keeps it in the trash if that is removed', async () => {
  const kept = block()
  const old = await pinned([kept])
  const [second, third] = [await version([], [block()]), await version([], [block()])]
  await updateInVain(old, second)
  await updateInVain(second, third)
  for (const server of peers.slice(0, 2)) await server.stop('SIGKILL')
  await Promise.all(peers.slice(0, 2).map((server) => server.start().ready()))
  await until('the client has a server again', () => allocationsOf(client, 'linearizable').catch(() => undefined))
  await collect()
  assert.deepEqual(await readContent(client, rawCid(kept)), kept)
  assert.deepEqual([await holders(old), await holders(second)], [['superseded'], ['superseded']])
  const named = new RegExp(`replaced ${second}.*\\n.*replaced ${old}`)
  assert.match((await succeed(client, 'pin', 'why', third)).stdout, named)
  assert.match((await succeed(client, 'pin', 'rm', '--no-status', third)).stderr, named)
  await untilInTrash(old)
  await untilInTrash(second)
  await collect()
  assert.deepEqual(await readContent(client, rawCid(kept)), kept)
  assert.deepEqual(
    [await allocationsOf(client, 'linearizable'), await Array.fromAsync(admin.replacements())],
    [new Set(), []]
  )
  await Array.fromAsync(admin.purgePins({ cids: [old, second] }))
  await until('the old content is collected', async () => (await collect().then(() => isStored(kept))) === false)
})

it('takes a second update from a pin whose first replacement is waiting, or was cancelled', async () => {
  const old = await pinned([block()], { name: 'site' })
  const [wrong, right] = [await version([], [block()]), await version([block()])]
  await updateInVain(old, wrong)
  assert.equal((await proxy(`pin/update?arg=${old}&arg=${wrong}&offline=true`)).status, 500)
  assert.deepEqual(await holders(old), ['superseded'])
  assert.equal((await replace(old, { cid: wrong })).status, 202)
  await admin.unpin(wrong)
  await untilInTrash(old)
  assert.equal((await proxy(`pin/update?arg=${old}&arg=${right}`)).status, 200)
  assert.deepEqual(await allocationsOf(client, 'linearizable'), new Set([right]))
  await untilInTrash(old)
  assert.equal((await admin.unpin(right)).name, 'site')
})

it('does not end a pin to which a name of the same owner points, or a published version', async () => {
  const { token, api } = await ownerWith('publisher', 1_000_000)
  for (const [caller, key] of [[admin], [api, token]] as const) {
    const [live, other] = [await pinned([block()], {}, caller), await version([block()])]
    await caller.names.create('www')
    await caller.names.publish('www', `/ipfs/${live}`)
    const { json } = await proxy(`pin/update?arg=${live}&arg=${other}`, undefined, key)
    assert.match(json.Warning, new RegExp(`${live} stays pinned, because the name \\S*www points to it`))
    for (const cid of [live, other]) await until(`${cid} is pinned`, () => caller.allocation(cid))
    await caller.names.remove('www')
    for (const cid of [live, other]) await caller.unpin(cid)
  }
  await admin.names.create('site')
  const versions = [await version([block()]), await version([block()])]
  for (const cid of versions) await admin.versions.publish('site', cid)
  const other = await version([block()])
  assert.equal((await replace(versions[0]!, { cid: other })).status, 202)
  assert.deepEqual(await holders(versions[0]!), ['version'])
  await admin.names.remove('site')
  for (const cid of [...versions, other]) await admin.unpin(cid)
})

it('restores and erases a pin that waits for its successor', async () => {
  const secretBlock = block()
  const [restored, erased] = [await pinned([block()], { name: 'back' }), await pinned([secretBlock])]
  const next = await version([], [block()])
  for (const old of [restored, erased]) await updateInVain(old, next)
  await admin.pin(restored, { mode: 'direct' })
  const [{ pin }, all, found] = await Promise.all([
    admin.allocation(restored),
    Array.fromAsync(admin.allocations()),
    admin.searchPins({})
  ])
  for (const listed of [[pin], all, found.pins])
    assert.equal(listed.find(({ cid }) => cid === restored)?.mode, 'direct')
  await succeed(client, 'pin', 'restore', restored)
  await succeed(client, 'erase', rawCid(secretBlock), '--reason', 'test', '--yes')
  assert.deepEqual(await holders(erased), [])
  await admin.unpin(next)
  await until('only the restored claim is left', async () => (await holders(restored)).join() === 'operators')
  assert.equal((await admin.unpin(restored)).name, 'back')
})

async function ownerWith(name: string, quotaBytes: number) {
  await admin.ownerCreate(name, { quotaBytes })
  const { token } = await admin.tokenCreate({ name, role: 'pin', owner: name })
  return { token, api: createClient({ baseUrl: client.api, token }) }
}

it('judges the quota of an owner after the replacement', async () => {
  const { token, api } = await ownerWith('mfs', 1_000_000)
  const big = block(600_000)
  let current = await pinned([big], {}, api)
  // The same content with five bytes more, and then other content of the same size, twice.
  for (const blocks of [[big, block(5)], [block(600_000)], [block(610_000)]]) {
    const next = await version(blocks)
    const { status, json } = await replace(current, { cid: next }, token)
    assert.equal(status, 202, JSON.stringify(json))
    await untilPinned(next, api)
    assert.deepEqual(await Array.fromAsync(api.allocations(), ({ cid }) => cid), [next])
    assert.ok((await admin.owner('mfs')).bytes < 611_000)
    current = next
  }
  const tooLarge = await version([big, block(500_000)])
  await replace(current, { cid: tooLarge }, token)
  await until('the large version has failed', async () => (await holders(tooLarge)).length === 0)
  assert.deepEqual(await holders(current), ['owner'])
})

it('lets a pending replacement of an owner be replaced in turn', async () => {
  const { token, api } = await ownerWith('chain', 1_000_000)
  const big = block(600_000)
  const old = await pinned([big], {}, api)
  const [unavailable, newest] = [await version([], [block()]), await version([big, block()])]
  await replace(old, { cid: unavailable }, token)
  await replace(unavailable, { cid: newest }, token)
  await untilPinned(newest, api)
  assert.deepEqual(await Array.fromAsync(api.allocations(), ({ cid }) => cid), [newest])
  await untilReleased(old)
})

it('changes nothing if the operators update a pin that only an owner has', async () => {
  const { api } = await ownerWith('short', 0)
  const old = await pinned([block()], { expireAtMs: Date.now() + 3_600_000 }, api)
  const [target, unpinned] = [await pinned([block()], { name: 'forever' }), await version([block()])]
  const { pin: before } = await admin.allocation(target)
  for (const next of [target, unpinned]) {
    const { status, json } = await proxy(`pin/update?arg=${old}&arg=${next}`)
    assert.ok(status >= 400)
    assert.match(json.Message, /only owners have it \(short\)/)
  }
  assert.deepEqual((await admin.allocation(target)).pin, before)
  assert.deepEqual(await holders(unpinned), [])
})

it('gives a pinned target no expiry and no fewer copies, unless the caller states them', async () => {
  const weak = { expireAtMs: Date.now() + 3_600_000, replicationFactorMin: 1, replicationFactorMax: 1 }
  const [old, target] = [inlineCid(1), inlineCid(2)]
  await admin.pin(old, weak)
  await admin.pin(target)
  const options = async () => {
    const { pin } = await admin.allocation(target)
    return [pin.replicationFactorMin, pin.allocations.length, pin.expireAtMs !== undefined]
  }
  assert.equal((await succeed(client, 'pin', 'update', old, target)).stderr, '')
  assert.deepEqual(await options(), [-1, 0, false])
  await admin.pin(target, { ...weak, replicationFactorMax: 0, pinUpdate: old })
  assert.deepEqual(await options(), [1, 1, true])
  await admin.pin(target)
  assert.equal((await proxy(`pin/update?arg=${old}&arg=${target}`)).status, 200)
  assert.deepEqual(await options(), [-1, 0, false])
})

/** What a user has chosen for a pin. */
async function optionsOf(cid: string, api = admin) {
  const { name, metadata, replicationFactorMax, expireAtMs } = (await api.allocation(cid)).pin
  return [name, metadata, replicationFactorMax, expireAtMs !== undefined]
}

it('lets no upload weaken a pin', async () => {
  const strong = { name: 'mine', metadata: { team: 'web' }, replicationFactorMin: 2, replicationFactorMax: 2 }
  const weak = { expireAtMs: Date.now() + 3_600_000, replicationFactorMin: 1, replicationFactorMax: 1 }
  const owner = await ownerWith('again', 0)
  for (const [api, token] of [[admin], [owner.api, owner.token]] as const) {
    const content = block()
    const cid = rawCid(content)
    const add = async (options: object) =>
      (await Array.fromAsync(api.add([{ path: 'file', content }], { cidVersion: 1, rawLeaves: true, ...options }))).at(
        -1
      )!
    assert.equal((await add(strong)).warning, undefined)
    assert.match(
      (await add({ ...weak, autoName: true })).warning!,
      /does not expire and keeps its higher number of copies/
    )
    assert.deepEqual(await optionsOf(cid, api), ['mine', { team: 'web' }, 2, false])
    await add({ ...weak, name: 'new', metadata: { team: 'other', more: 'yes' } })
    const metadata = { team: 'web', more: 'yes' }
    assert.deepEqual(await optionsOf(cid, api), ['new', metadata, 2, false])
    const { url } = await api.uploadUrl({})
    assert.equal((await post(`${url}?name=visitor&cid-version=1`, Buffer.from(content))).json.cid, cid)
    for (const command of ['add?cid-version=1', 'block/put?pin=true'])
      assert.equal((await proxy(command, content, token)).status, 200)
    assert.deepEqual(await optionsOf(cid, api), ['new', metadata, -1, false])
  }
})

it('changes only the options that a pin request gives, unless it replaces them', async () => {
  const cid = inlineCid(5)
  const pin = (...flags: string[]) => succeed(client, 'pin', 'add', cid, '--no-status', ...flags)
  await admin.pin(cid, { name: 'a', metadata: { k: 'v' }, expireAtMs: Date.now() + 3_600_000 })
  await pin('-r', '2')
  assert.deepEqual(await optionsOf(cid), ['a', { k: 'v' }, 2, true])
  await pin('--expire-in', 'never', '--name', '')
  assert.deepEqual(await optionsOf(cid), ['', { k: 'v' }, 2, false])
  await admin.pin(cid, { name: 'b', expireAtMs: Date.now() + 3_600_000 }, { merge: true })
  assert.equal((await proxy(`pin/add?arg=${cid}`)).status, 200)
  assert.equal((await post(`http://127.0.0.1:${ports.pinning}/pins`, JSON.stringify({ cid }))).status, 202)
  assert.deepEqual(await optionsOf(cid), ['b', { k: 'v' }, 2, false])
  await pin('--replace', '--name', 'c')
  assert.deepEqual(await optionsOf(cid), ['c', {}, -1, false])
  await admin.pin(cid)
  assert.deepEqual(await optionsOf(cid), ['', {}, -1, false])
})

it('leaves no pin if a waiting pin/add is given up, and keeps a pin that was made meanwhile', async () => {
  const missing = randomBytes(100)
  const cid = await version([], [missing])
  async function giveUp(meanwhile: () => Promise<unknown>): Promise<void> {
    const leaving = new AbortController()
    const url = `http://127.0.0.1:${ports.proxy}/api/v0/pin/add?arg=${cid}`
    const request = assert.rejects(fetch(url, { method: 'POST', signal: leaving.signal }), { name: 'AbortError' })
    await until('the holders fetch the content', async () => (await holders(cid)).length > 0)
    await meanwhile()
    leaving.abort()
    await request
    await until('the claim of the request has ended', async () => !(await holders(cid)).includes('upload'))
  }
  await giveUp(async () => undefined)
  assert.deepEqual((await admin.claims(cid)).claims, [])
  await giveUp(() => admin.pin(cid))
  assert.equal((await admin.allocation(cid)).pin.expireAtMs, undefined)
  await admin.unpin(cid)
})

it('pins a document whose links lead to nothing yet, and then the rest', async () => {
  const late = randomBytes(100)
  const cid = (await proxy('dag/put?pin=true', JSON.stringify([{ '/': rawCid(late) }]))).json.Cid['/']
  await supply(late)
  await untilPinned(cid)
})

it('warns if an expired pin loses its protection', async () => {
  const cid = inlineCid(3)
  await admin.pin(cid, { protected: true, expireAtMs: Date.now() + 2000 })
  await admin.pin(inlineCid(4), { expireAtMs: Date.now() + 3000 })
  await until('a later pin has expired', async () => !(await allocationsOf(client)).has(inlineCid(4)))
  assert.match((await succeed(client, 'pin', 'unprotect', cid)).stderr, /^warning: .* expired at /)
})
