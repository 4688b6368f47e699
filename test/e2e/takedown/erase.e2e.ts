/** Erasing, on three servers and a client that keep removed content. Each test has texts of its own, and looks for them in all files of the data folders. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { mkdtemp, readdir, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type AddOptions, createClient, type ErasureReport, type QuorateClient } from '@quorate/client'
import { after, before, it } from '../../platform/suite.ts'
import { allocationsOf, localStatus, readContent, untilStatus } from '../support/content.ts'
import { bootstrapCluster, cleanUp, Daemon, secret, until } from '../support/daemon.ts'
import { addSharded, collectAll, succeed } from '../support/sharded.ts'

const CHUNK_BYTES = 262_144

let one: Daemon
let two: Daemon
let three: Daemon
let client: Daemon
let all: Daemon[] = []
let folder = ''

/** A block that is one unique text, again and again. */
function chunk(bytes = CHUNK_BYTES): { text: string; bytes: Buffer } {
  const text = randomBytes(16).toString('hex')
  return { text, bytes: Buffer.alloc(bytes, text) }
}

async function add(
  at: QuorateClient,
  files: Record<string, Buffer>,
  options: Partial<AddOptions> = {}
): Promise<string[]> {
  const sources = Object.entries(files).map(([path, content]) => ({ path, content }))
  return (await Array.fromAsync(at.add(sources, options))).map(({ cid }) => cid!)
}

/** The names of the peers for which `grep -r` would find the text. The ballast has only reserved space. */
async function having(text: string, peers = all): Promise<string[]> {
  const names: string[] = []
  for (const peer of peers) {
    const files = (await readdir(peer.folder, { recursive: true, withFileTypes: true })).filter(
      (it) => it.isFile() && !it.name.startsWith('ballast')
    )
    const read = files.map(({ parentPath, name }) => readFile(join(parentPath, name)).catch(() => Buffer.alloc(0)))
    if ((await Promise.all(read)).some((bytes) => bytes.includes(text))) names.push(peer.name)
  }
  return names
}

const untilGone = (text: string) => until('no peer has the text', async () => (await having(text)).length === 0)
const erase = async (peer: Daemon, cid: string): Promise<ErasureReport> =>
  (await Array.fromAsync(peer.client.denials.erase(cid))).at(-1)!
const statusOf = async (peer: Daemon, path: string): Promise<number> => {
  const response = await fetch(`${peer.api}/ipfs/${path}`)
  await response.arrayBuffer()
  return response.status
}
const trashOf = async (at: QuorateClient): Promise<string[]> =>
  await Array.fromAsync(at.removedPins({}), ({ pin }) => pin.cid)
const only = (peer: Daemon) => ({ replicationFactorMin: 1, replicationFactorMax: 1, userAllocations: [peer.id] })

before(async () => {
  folder = await mkdtemp(join(tmpdir(), 'quorate-erase-'))
  const env = { CLUSTER_SECRET: secret(), CLUSTER_KEEPREMOVED: '1h' }
  all = [...(await bootstrapCluster(3, { env }))]
  all.push(await Daemon.init({ name: 'client', env: { ...env, CLUSTER_ROLE: 'client' } }))
  ;[one, two, three, client] = all as [Daemon, Daemon, Daemon, Daemon]
  await client.start(['--bootstrap', one.address]).ready()
})
after(async () => {
  await cleanUp(all)
  await rm(folder, { recursive: true, force: true })
})

it('erases a file on all peers, also on one that was down and had the only copy of a folder with it', async () => {
  const [shared, bad, unpinned] = [chunk(), chunk(1000), chunk(1000)]
  const [content, other] = [Buffer.concat([shared.bytes, bad.bytes]), Buffer.concat([shared.bytes, Buffer.from('ok')])]
  const [cid = ''] = await add(one.client, { content })
  const [sharing = ''] = await add(one.client, { other })
  await add(one.client, { unpinned: unpinned.bytes }, { noPin: true })
  const hidden = (await add(three.client, { content }, { wrapWithDirectory: true, ...only(three) })).at(-1)!
  await untilStatus(all, cid, 'pinned')
  await untilStatus(all, sharing, 'pinned')
  assert.equal((await having(bad.text)).length, 4)
  await three.stop()

  const unconfirmed = await one.ctl('erase', cid)
  assert.deepEqual([unconfirmed.code, await statusOf(one, cid)], [1, 200])
  assert.match(unconfirmed.stdout, new RegExp(`${cid} is needed by`))
  assert.match(unconfirmed.stderr, /Without a terminal, add --yes/)
  const { code, stdout } = await one.ctl('erase', cid, '--yes', '--reason', 'notice 7')
  assert.equal(code, 4)
  assert.match(stdout, /^Erased on 3 of 4 peers: client, peer1, peer2\nOutstanding: peer3: it does not answer/m)
  assert.deepEqual(await having(bad.text), ['peer3'])

  await three.start().ready()
  assert.deepEqual([await statusOf(three, cid), await statusOf(three, `${hidden}/content`)], [410, 410])
  await untilGone(bad.text)
  assert.deepEqual([...(await allocationsOf(one, 'linearizable'))], [sharing])
  assert.deepEqual([await trashOf(one.client), await having(unpinned.text)], [[], ['peer1']])
  assert.match((await succeed(two, 'erase', cid, '--yes')).stdout, /^Erased on 4 of 4 peers/m)
  assert.match((await succeed(two, 'deny', 'ls')).stdout, /\| erased \|.* Reason: notice 7/)
  for (const peer of all) assert.deepEqual(await readContent(peer, sharing), other)
})

it('denies, allows and erases a file under the CIDs of all default settings', async () => {
  const [first, last] = [chunk(), chunk(1000)]
  const content = Buffer.concat([first.bytes, last.bytes])
  const [plain = ''] = await add(one.client, { content }, only(one))
  const [published = '', site = ''] = await add(two.client, { 'site/a ä': content }, { cidVersion: 1, ...only(two) })
  const statuses = (peer: Daemon) => Promise.all([plain, published].map((cid) => statusOf(peer, cid)))
  const url = `https://${site}.ipfs.dweb.link/a%20%C3%A4?download=true#top`

  const denied = await succeed(client, 'deny', 'add', url, '--reason', 'notice 8')
  assert.match(denied.stdout, new RegExp(`^${published} \\| denied .* Same content: ${plain}, bafk\\w+, Qm\\w+ `))
  assert.deepEqual([denied.stderr, await statuses(client)], ['', [410, 410]])
  await one.client.denials.add(`ipfs://${plain}`, 'notice 9')
  const listed = (await Array.fromAsync(one.client.denials.list())).filter(({ reason }) => /notice [89]/.test(reason))
  assert.partialDeepStrictEqual(listed, [{ cid: plain, reason: 'notice 9' }])
  assert.deepEqual([listed.length, listed[0]?.variants?.length], [1, 3])
  assert.match((await succeed(one, 'deny', 'rm', url)).stdout, new RegExp(`allowed again .*${plain}`))
  assert.deepEqual(await statuses(one), [200, 200])

  await two.client.protect(site)
  await assert.rejects(erase(client, plain), { code: 'pin-protected', message: new RegExp(site) })
  assert.deepEqual(await statuses(one), [200, 200])
  await two.client.unprotect(site)
  assert.match((await succeed(three, 'erase', plain, '--yes')).stdout, /Removed pins: 2\nErased on 4 of 4/)
  assert.deepEqual([await statuses(three), await having(first.text), await having(last.text)], [[410, 410], [], []])
  assert.partialDeepStrictEqual(await erase(two, published), { variants: [plain], outstanding: [] })
  await assert.rejects(add(one.client, { content }, { cidVersion: 1 }), { code: 'content-denied' })

  await one.client.denials.remove(published)
  const absent = await succeed(one, 'deny', 'add', plain, '--reason', 'notice 10')
  assert.match(absent.stderr, /other CIDs of the same content could not be computed.*no peer that is up has the block/)
  assert.deepEqual((await one.client.denials.remove(plain)).variants, [])
})

for (const [size, bytes] of [
  ['one block', 1000],
  ['several blocks', CHUNK_BYTES + 32]
] as const) {
  it(`finds and erases the copies of a file of ${size} that were stored with files write`, async () => {
    const { text, bytes: content } = chunk(bytes)
    const [cid = ''] = await add(one.client, { content })
    const paths = [`/${size}/0`, `/${size}/1`]
    await two.client.files.write(paths[0]!, content, { create: true, parents: true })
    await two.client.files.write(paths[1]!, content, { create: true, cidVersion: 1 })
    const written = await Array.fromAsync(paths, async (path) => (await two.client.files.stat(path)).cid)
    assert.equal(new Set([cid, ...written]).size, 3)
    const statuses = () => Promise.all(written.map((copy) => statusOf(three, copy)))
    assert.deepEqual(await statuses(), [200, 200])

    const search = ['pin', 'search', '--contains', cid]
    assert.doesNotMatch((await succeed(three, ...search)).stdout, /In trees of files/)
    const { stdout } = await succeed(three, ...search, '--variants')
    for (const path of paths) assert.ok(stdout.includes(`    ${path}\n`), stdout)
    await succeed(three, 'deny', 'add', cid, '--reason', 'notice 11')
    assert.deepEqual(await statuses(), [410, 410])
    assert.match((await succeed(three, 'erase', cid, '--yes')).stdout, /^Erased on 4 of 4 peers/m)
    for (const path of paths) await assert.rejects(one.client.files.stat(path), { status: 404 })
    assert.deepEqual(await having(text), [])
  })
}

it('wipes the chunks that an upload with other settings left when it was refused before the erasure', async () => {
  const [first, last] = [chunk(), chunk(1000)]
  const content = Buffer.concat([first.bytes, Buffer.alloc(16 * CHUNK_BYTES), last.bytes])
  const [cid = ''] = await add(one.client, { content }, { cidVersion: 1, ...only(one) })
  await one.client.denials.add(cid, 'notice 12')
  async function* slowly(): AsyncGenerator<Buffer> {
    yield content.subarray(0, -1)
    await until('a leaf has reached a disk', async () => (await having(first.text, [two])).length > 0)
    yield content.subarray(-1)
  }
  await assert.rejects(Array.fromAsync(two.client.add([{ path: 'again', content: slowly() }])), {
    code: 'content-denied'
  })
  assert.match((await succeed(three, 'erase', cid, '--yes', '--hash-timeout', '1m')).stdout, /^Erased on 4 of 4 peers/m)
  assert.deepEqual([await having(first.text), await having(last.text)], [[], []])
})

it('erases content that was collected, and wipes what a refused upload of it leaves', async () => {
  const [first, last] = [chunk(), chunk(1000)]
  const content = Buffer.concat([first.bytes, Buffer.alloc(16 * CHUNK_BYTES), last.bytes])
  const [cid = ''] = await add(one.client, { content })
  await untilStatus(all, cid, 'pinned')
  await succeed(one, 'pin', 'rm', cid)
  await Array.fromAsync(one.client.purgePins({ cids: [cid] }))
  await collectAll(all)
  assert.deepEqual((await erase(client, cid)).outstanding, [])
  assert.deepEqual([await having(first.text), await having(last.text)], [[], []])

  // No list has the leaves, because the first block was collected.
  async function* slowly(): AsyncGenerator<Buffer> {
    yield content.subarray(0, -1)
    await until('a leaf has reached a disk', async () => (await having(first.text)).length > 0)
    yield content.subarray(-1)
  }
  const again = Array.fromAsync(two.client.add([{ path: 'again', content: slowly() }]))
  await assert.rejects(again, { code: 'content-denied' })
  await assert.rejects(one.client.pin(cid), { code: 'content-denied' })
  await untilGone(first.text)
  await untilGone(last.text)
})

it('ends the versions, the claims of owners and the kept trash that contain a file, unless one is protected', async () => {
  const [first, last, removed] = [chunk(), chunk(1000), chunk(1000)]
  const bad = Buffer.concat([first.bytes, last.bytes])
  const site = async (at: QuorateClient, index: string, files = { 'site/bad': bad }) =>
    await add(at, { ...files, 'site/index': Buffer.from(index) })
  await one.client.names.create('www')
  const [cid = '', , old = ''] = await site(one.client, '1')
  const current = (await site(one.client, '2')).at(-1)!
  for (const version of [old, current]) await one.client.versions.publish('www', version, { keep: 5 })
  const trashed = (await site(one.client, '3')).at(-1)!
  const [unrelated = ''] = await add(one.client, { removed: removed.bytes })
  for (const root of [trashed, unrelated]) await one.client.unpin(root)
  await one.client.ownerCreate('ann', { quotaBytes: 0, maxPins: 0, maxCopies: 0 })
  const ann = createClient({ baseUrl: one.api, owner: 'ann' })
  await add(ann, { bad })
  await ann.unpin((await site(ann, '4')).at(-1)!)
  await add(ann, { good: Buffer.from('good') }, { rawLeaves: true })

  await one.client.protect(old)
  const pins = await allocationsOf(one)
  await assert.rejects(erase(client, cid), { code: 'pin-protected', message: new RegExp(old) })
  assert.deepEqual([await allocationsOf(one, 'linearizable'), await statusOf(client, cid)], [pins, 200])
  await one.client.unprotect(old)

  const { stdout } = await succeed(client, 'erase', `/ipfs/${current}/bad`, '--yes')
  assert.match(stdout, /Removed pins: 5\nThese names point to nothing .*: www\nErased on 4 of 4/)
  assert.deepEqual([await having(first.text), await having(last.text)], [[], []])
  assert.deepEqual((await one.client.versions.list('www')).versions, [])
  assert.deepEqual([await trashOf(one.client), await trashOf(ann)], [[unrelated], []])
  assert.notDeepEqual(await having(removed.text), [])
  assert.partialDeepStrictEqual(await Array.fromAsync(one.client.owners()), [{ pins: 1, bytes: 4 }])
  const [outcome] = await Array.fromAsync(one.client.restorePins({ cids: [cid] }))
  assert.match(outcome!.error, /was erased/)

  // The folder is still on the disks, as other unpinned content is.
  await one.client.pin(current, only(one))
  await untilStatus([one], current, 'pin_error')
  assert.match((await localStatus(one, current)).error, /erased/)
  await one.client.unpin(current)
})

it('erases sharded content with all its shards, and keeps those that it shares', async () => {
  const [shared, own] = [Array.from({ length: 4 }, () => chunk()), Array.from({ length: 6 }, () => chunk())]
  const [content, other] = [own, [chunk()]].map((more) => Buffer.concat([...shared, ...more].map(({ bytes }) => bytes)))
  const copies = { replicationFactorMin: 1, replicationFactorMax: 1 }
  const sharing = await addSharded(one, other!, copies)
  const pins = await allocationsOf(one, 'linearizable')
  // The second upload moves the shards of the first to the trash.
  await addSharded(two, content!, copies)
  const cid = await addSharded(one, content!, copies)
  assert.deepEqual((await erase(three, cid)).outstanding, [])
  for (const { text } of own) assert.deepEqual(await having(text), [])
  assert.deepEqual(await allocationsOf(one, 'linearizable'), pins)
  assert.deepEqual(await readContent(two, sharing), other)

  await assert.rejects(addSharded(one, content!, copies), { code: 'content-denied' })
  await untilGone(own[0]!.text)
  assert.deepEqual(await allocationsOf(one, 'linearizable'), pins)
})

it('restores the other pins of a backup, and follows no name to erased content', async () => {
  const [bad, good] = [chunk(1000), chunk(1000)]
  const [cid = '', root = ''] = await add(one.client, { 'folder/bad': bad.bytes })
  const [kept = ''] = await add(one.client, { good: good.bytes })
  await one.client.pin(cid)
  await succeed(one, 'backup', 'create', '--omit=names', folder)
  const { id } = await one.client.names.create('feed')
  await one.client.names.publish('feed', cid)
  await erase(one, cid)
  await one.client.unpin(kept)
  const { code, stdout, stderr } = await two.ctl('backup', 'restore', folder)
  assert.equal(code, 4, stderr)
  assert.match(stdout + stderr, new RegExp(`${root}.*erased`))
  const pins = await allocationsOf(two, 'linearizable')
  assert.deepEqual([pins.has(cid), pins.has(root), pins.has(kept), await having(bad.text)], [false, false, true, []])
  await assert.rejects(one.client.follows.add(`/ipns/${id}`, {}), { code: 'content-denied' })
})

it('restores no shard of a folder with an erased file', async () => {
  const leaves = Array.from({ length: 10 }, () => chunk())
  const files = { 'sharded/bad': Buffer.concat(leaves.map(({ bytes }) => bytes)), 'sharded/good': chunk().bytes }
  const pins = await allocationsOf(one, 'linearizable')
  await add(one.client, files, {
    shard: true,
    shardSizeBytes: 1 << 20,
    replicationFactorMin: 1,
    replicationFactorMax: 1
  })
  const [cid = ''] = await add(one.client, { bad: files['sharded/bad'] }, { noPin: true })
  await succeed(one, 'backup', 'create', '--omit=names', folder)
  assert.deepEqual((await erase(two, cid)).outstanding, [])
  const { code, stdout, stderr } = await two.ctl('backup', 'restore', folder)
  assert.equal(code, 4, stdout + stderr)
  assert.deepEqual(await allocationsOf(one, 'linearizable'), pins)
  for (const { text } of leaves) assert.deepEqual(await having(text), [])
})

it('removes a file from trees and their removed files, with its snapshots, and keeps the other files', async () => {
  const [bad, good] = [chunk(), chunk(1000)]
  const content = Buffer.concat([chunk().bytes, bad.bytes])
  // The erased block is the second piece of a file, in a folder that is sharded because of its long names.
  const others = Array.from({ length: 300 }, (_, at) => [`dir/${String(at).padEnd(900, '-')}`, good.bytes])
  const dir = (await add(one.client, { ...Object.fromEntries(others), 'dir/bad': content }, { noPin: true })).at(-1)!
  const [cid = ''] = await add(one.client, { bad: bad.bytes }, { noPin: true })
  await one.client.ownerCreate('bea')
  await one.client.files.cp(`/ipfs/${dir}`, '/dir')
  await one.client.files.cp('/dir/bad', '/old')
  await one.client.files.rm('/old')
  await createClient({ baseUrl: one.api, owner: 'bea' }).files.cp(`/ipfs/${cid}`, '/hers')
  const snapshot = await one.client.files.flush()
  await one.client.pin(snapshot)
  await untilStatus(all, snapshot, 'pinned')
  await succeed(one, 'backup', 'create', '--omit=names', folder)

  const { stdout: plan } = await one.ctl('erase', cid)
  const { stdout } = await succeed(client, 'erase', cid, '--yes')
  for (const text of [plan, stdout.slice(stdout.indexOf('Removed from trees'))])
    for (const entry of [/^ +\/dir\/bad$/m, /^ +\/old \(older version, removed at/m, /^ +\/hers \(owner bea\)$/m])
      assert.match(text, entry)
  assert.match(stdout, /Removed pins: \d.*Erased on 4 of 4 peers/s)
  assert.deepEqual(await having(bad.text), [])
  assert.ok(!(await allocationsOf(two, 'linearizable')).has(snapshot))
  assert.deepEqual(Buffer.concat(await Array.fromAsync(two.client.files.read(`/${others[7]![0]}`))), good.bytes)
  const rest = await add(one.client, Object.fromEntries(others), { noPin: true })
  assert.equal(await two.client.files.flush('/dir'), rest.at(-1))

  // The earlier backup has the same trees once the file is left out, and brings back a folder that is lost.
  const restore = async () => (await succeed(client, 'backup', 'restore', folder, 'files', 'files of bea')).stdout
  const { revision } = await two.client.files.status()
  const restored = await restore()
  for (const entry of ['/dir/bad (files)', '/old (files, among the removed files)', '/hers (files of bea)'])
    assert.ok(restored.includes(`left out: ${entry}: ${cid} was erased`), restored)
  assert.equal((await two.client.files.status()).revision, revision)
  await two.client.files.rm('/dir', { recursive: true })
  await two.client.files.purge('/')
  await two.client.files.mkdir('/later')
  const [place] = /\/restored-\w+/.exec(await restore())!
  assert.equal(await two.client.files.flush(`${place}/dir`), rest.at(-1))
  assert.deepEqual(await having(bad.text), [])

  // The root of a tree is a folder like any other.
  assert.deepEqual((await erase(two, await two.client.files.flush())).outstanding, [])
  assert.equal((await one.client.files.list('/')).entries.length, 0)
  assert.deepEqual(await having(good.text), [])
})

it('finishes after the asked peer is killed, and takes the content again after deny rm', async () => {
  const bad = chunk()
  const content = Buffer.concat([bad.bytes, chunk().bytes])
  const [cid = ''] = await add(one.client, { content })
  await untilStatus(all, cid, 'pinned')
  // The first report comes when the claims have ended, and before the peers are asked.
  const reports = two.client.denials.erase(cid)
  await reports.next()
  await two.stop('SIGKILL')
  await reports.return(undefined).catch(() => undefined)
  await two.start().ready()
  await untilGone(bad.text)

  await two.client.denials.remove(cid)
  await add(two.client, { content })
  await untilStatus(all, cid, 'pinned')
  assert.deepEqual(await readContent(three, cid), content)
})

it('stops if a protected pin could not be searched, also after it was given to a peer that lacks its content', async () => {
  const [bad, other] = [chunk(1000), chunk(1000)]
  const [cid = '', root = ''] = await add(three.client, { 'kept/bad': bad.bytes }, { ...only(three), protected: true })
  const [searched = ''] = await add(one.client, { other: chunk(1000).bytes }, { protected: true })
  const sharded = (
    await add(
      three.client,
      { large: randomBytes(8 * CHUNK_BYTES) },
      { shard: true, shardSizeBytes: 1 << 20, ...only(three) }
    )
  ).at(-1)!
  const [unrelated = ''] = await add(one.client, { other: other.bytes })
  await untilStatus(all, searched, 'pinned')
  await three.stop()

  const refusal = (pin: string) => ({
    code: 'pin-protected',
    message: new RegExp(`protected pin ${pin} may contain.*peer3`)
  })
  for (const peer of [one, client]) await assert.rejects(erase(peer, cid), refusal(root))
  const { code, stdout, stderr } = await one.ctl('erase', cid, '--yes')
  assert.notEqual(code, 0)
  assert.match(stdout + stderr, /--allow-unsearched/)
  await one.client.pin(root, only(one))
  await assert.rejects(erase(one, cid), refusal(root))
  await one.client.unprotect(root)
  await one.client.protect(sharded)
  await assert.rejects(erase(client, cid), refusal(sharded))
  assert.ok(!(await Array.fromAsync(one.client.denials.list())).some((denial) => denial.cid === cid))

  assert.equal((await one.ctl('erase', cid, '--yes', '--allow-unsearched')).code, 4)
  // A repetition only shows the state.
  assert.equal((await erase(one, cid)).outstanding.length, 1)
  await one.client.unprotect(sharded)
  assert.equal((await erase(one, unrelated)).erasedAt.length, 3)
  await three.start().ready()
  await untilGone(bad.text)
})

it('tries a pin of a folder with an erased file once, and again after deny rm', async () => {
  const bad = chunk(1000)
  const [cid = '', root = ''] = await add(one.client, { 'once/bad': bad.bytes }, { noPin: true })
  await erase(one, cid)
  await one.client.ownerCreate('once')
  const owner = createClient({
    baseUrl: one.api,
    token: (await one.client.tokenCreate({ role: 'pin', owner: 'once' })).token
  })
  await one.client.pin(root)
  await Array.fromAsync(owner.pinMany([{ cid: root }]))
  await untilStatus(all, root, 'pin_error')
  for (const copy of Object.values((await one.client.status(root)).peerMap)) {
    assert.match(copy.error, /is erased/)
    assert.match(copy.next, /^The pin is not retried, because it contains erased content/)
  }
  const ownersCopies = async () => Object.values((await owner.status(root)).peerMap)
  await until('the pin of the owner has failed', async () =>
    (await ownersCopies()).some(({ status, error }) => status === 'pin_error' && /denied/.test(error))
  )

  await one.client.denials.remove(cid)
  await add(one.client, { bad: bad.bytes })
  await untilStatus(all, root, 'pinned')
  await owner.recover(root)
  await until('the owner has the pin', async () => (await ownersCopies()).every(({ status }) => status === 'pinned'))
})
