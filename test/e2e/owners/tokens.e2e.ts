/** Tokens with limits, upload URLs and the links of shares, on a server and a client. */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { cp, mkdir, readdir, readFile, readlink, stat, symlink, utimes, writeFile } from 'node:fs/promises'
import { createServer, request } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { after, before, it } from 'node:test'
import { createClient, createShare, deleteShare, linkIdOf, newShareId, routes } from '@quorate/client'
import { findChromium, openBrowser } from '../support/browser.ts'
import { allocationsOf, readContent } from '../support/content.ts'
import { cleanUp, Daemon, freePort, run, secret, until } from '../support/daemon.ts'
import { succeed } from '../support/sharded.ts'

let server: Daemon
let client: Daemon
/** The URL of the client's gateway. */
let gateway: string
before(async () => {
  const env = { CLUSTER_SECRET: secret(), CLUSTER_RESTAPI_HTTPLOGFILE: 'http.log' }
  const port = await freePort()
  gateway = `http://127.0.0.1:${port}`
  const ofClient = {
    CLUSTER_ROLE: 'client',
    CLUSTER_GATEWAY_HTTPLISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${port}`,
    CLUSTER_GATEWAY_PUBLICURL: gateway
  }
  ;[server, client] = await Promise.all([
    Daemon.init({ name: 'server', env }),
    Daemon.init({ name: 'client', env: { ...env, ...ofClient } })
  ])
  await server.start().ready()
  await client.start(['--bootstrap', server.address]).ready()
})
// The folder of the server may be inside that of the client.
after(async () => {
  await cleanUp([server])
  await cleanUp([client])
})

const post = (url: string, body: string | FormData): Promise<Response> => fetch(url, { method: 'POST', body })
const newUrl = async (maxBytes = 1_000_000): Promise<string> => (await client.client.uploadUrl({ maxBytes })).url
const cidOf = async (answer: Response): Promise<string> => ((await answer.json()) as { cid: string }).cid

it('limits a token to its names on a client, and refuses limits that cannot hold', async () => {
  const token = (await succeed(client, 'token', 'create', '--names', 'www,docs')).stdout.trim()
  assert.match((await succeed(server, 'token', 'ls')).stdout, /\| pin \|.*\| names www,docs/)
  const limited = createClient({ baseUrl: client.api, token })
  await assert.rejects(limited.uploadUrl(), /may only publish and roll back www, docs/)
  await assert.rejects(client.client.tokenCreate({ role: 'admin', names: ['www'] }), /role admin/)
  await assert.rejects(client.client.tokenCreate({ role: 'pin', names: [] }), /not 0/)
  await assert.rejects(client.client.tokenCreate({ role: 'pin', owner: 'nobody' }), { code: 'owner-not-found' })
  assert.notEqual((await client.ctl('token', 'create', '--owner', '')).code, 0)
})

const statusOfShare = async (id: string): Promise<number> =>
  (await fetch(`${gateway}/share/${linkIdOf(id)}`, { method: 'HEAD', redirect: 'manual' })).status

it('ends a share with the pin of its creator, whoever else pins its ID', async () => {
  const [ann, bob] = ['ann', 'bob'].map((owner) => createClient({ baseUrl: client.api, owner }))
  for (const name of ['ann', 'bob']) await server.client.ownerCreate(name)
  await ann!.files.write('/a', 'of ann', { create: true })
  const { cid } = await ann!.files.stat('/a')
  const metadata = { 'quorate-share': '/a' }
  const { pin: id, id: linkId } = await createShare(ann!, { cid, path: '/a' })
  // This is a share of a client up to release 0.24.0, which only a restore can create now.
  const plain = newShareId(cid)
  const line = JSON.stringify({ cid: plain, type: 'owner-pin', owner: 'ann', bytes: 6, metadata })
  const [restored] = await server.client.backup.restore([line], [], { withShares: true, allowIncomplete: true })
  assert.equal(restored!.outcome, 'restored', restored!.note)
  await assert.rejects(client.client.unpin(linkId), { code: 'pin-not-found' })
  for (const one of [id, plain]) {
    await bob!.pin(one)
    await ann!.pin(one, { name: 'renamed', metadata: (await ann!.allocation(one)).pin.metadata })
    assert.equal(await statusOfShare(one), 200)
    await ann!.unpin(linkIdOf(one))
    assert.equal(await statusOfShare(one), 410)
    await Array.fromAsync(ann!.restorePins({ cids: [one] }))
    assert.deepEqual([await statusOfShare(one), (await ann!.allocation(one)).pin.metadata], [410, {}])
    await deleteShare(ann!, one)
  }
  for (const one of [ann!, bob!, client.client]) await assert.rejects(one.pin(plain, { metadata }), /without a key/)
  await bob!.pin(id, { metadata })
  await client.client.pin(id, { metadata })
  assert.equal(await statusOfShare(id), 410)
  assert.equal((await fetch(`${gateway}/ipfs/${linkId}/2`)).ok, false)
  await deleteShare(client.client, id)
  for (const one of [id, plain]) await deleteShare(bob!, one)

  const { path } = await ann!.content.url(cid)
  assert.ok(path.startsWith('/download/eyJ2IjoyfQ.'), 'the URL is encrypted')
  assert.equal(await (await fetch(server.api + path)).text(), 'of ann')
})

it('turns no ended link on with an import or a restore, unless the restore has --include shares', async () => {
  const [operators, ann] = [client.client, createClient({ baseUrl: client.api, owner: 'ann' })]
  await operators.files.write('/b', 'of the operators', { create: true })
  const share = async (creator: typeof ann, path: string) =>
    (await createShare(creator, { cid: (await creator.files.stat(path)).cid, path })).pin
  const ids = await Promise.all([share(operators, '/b'), share(operators, '/b'), share(ann, '/a'), share(ann, '/a')])
  const statuses = () => Promise.all(ids.map(statusOfShare))
  const [list, target] = [join(client.folder, 'pins.json'), join(client.folder, 'backup')]
  for (const id of ids.slice(0, 2))
    await writeFile(list, (await succeed(client, '--enc=json', 'pin', 'ls', id)).stdout, { flag: 'a' })
  await succeed(client, 'backup', 'create', target)
  await Promise.all([deleteShare(operators, ids[0]), deleteShare(ann, ids[2])])

  assert.match((await succeed(client, 'pin', 'import', list)).stderr, /links stay off.*: 1$/m)
  assert.deepEqual(await statuses(), [410, 200, 410, 200])
  await deleteShare(operators, ids[0])
  const { code, stdout, stderr } = await client.ctl('backup', 'restore', target)
  assert.equal(code, 4, stdout + stderr)
  assert.match(stdout + stderr, /omitted: the links of 2 shares.*--include shares.*--omit shares/s)
  await succeed(client, 'backup', 'restore', '--omit=shares', target)
  assert.deepEqual(await statuses(), [410, 200, 410, 200])
  for (const { pin } of [await operators.allocation(ids[0]), await ann.allocation(ids[2])]) assert.ok(pin.private)
  await succeed(client, 'backup', 'restore', '--include=shares', target, ...ids)
  assert.deepEqual(await statuses(), [200, 200, 200, 200])
  for (const [at, id] of ids.entries()) await deleteShare(at < 2 ? operators : ann, id)
})

it('gives another owner a shared folder from the gateway, without any CID', async () => {
  const [sent, received] = [join(client.folder, 'sent'), join(client.folder, 'received')]
  const long = 'ü'.repeat(90)
  await mkdir(join(sent, 'sub', 'empty'), { recursive: true })
  await writeFile(join(sent, 'sub', long), 'x'.repeat(300_000))
  await writeFile(join(sent, 'run'), 'text', { mode: 0o700 })
  await symlink('run', join(sent, 'link'))
  const as = async (owner: string, ...words: string[]) => (await succeed(client, '--owner', owner, ...words)).stdout
  await writeFile(join(sent, '.env'), '')
  assert.doesNotMatch((await succeed(client, '--owner', 'ann', 'sync', '-a', sent, '/sent')).stderr, /secrets/)
  const { url, cid, share } = JSON.parse(await as('ann', '--enc=json', 'link', '/sent'))
  assert.equal(url, `${gateway}/share/${share}`)
  assert.equal(await as('bob', 'cat', `${url}/run`), 'text')
  assert.doesNotMatch(await as('bob', '--enc=json', 'get', url, '--output', received), /cid/)
  assert.deepEqual(await readdir(received, { recursive: true }), await readdir(sent, { recursive: true }))
  assert.equal(await readFile(join(received, 'sub', long), 'utf8'), 'x'.repeat(300_000))
  assert.deepEqual(
    [await readlink(join(received, 'link')), (await stat(join(received, 'run'))).mode],
    ['run', 0o100700]
  )

  const { stdout: added } = await succeed(client, 'add', '-Q', join(sent, 'run'))
  assert.equal(await as('ann', 'link', added.trim()), `${gateway}/ipfs/${added}`)
  assert.match(await as('ann', 'link', cid), /\/share\//)
  await as('ann', 'pin', 'rm', share)
  assert.match((await client.ctl('--owner', 'bob', 'get', url)).stderr, /status 410: This is no longer shared/)
  assert.equal((await fetch(`${gateway}/ipfs/${cid}`)).status, 404)
})

it('reads, finds and takes down content by the link or the ID of its share', async () => {
  const { files, denials } = client.client
  const ctl = async (...words: string[]): Promise<string> => (await succeed(client, ...words)).stdout
  await files.write('/d/a b.txt', 'shared text', { create: true, parents: true })
  const shareOf = async (path: string) => await createShare(client.client, { cid: (await files.stat(path)).cid, path })
  const [file, folder] = [await shareOf('/d/a b.txt'), await shareOf('/d')]
  const [link, below] = [file, folder].map(({ id }) => `https://a.example/prefix/share/${id}/a%20b.txt?x=1`) as [
    string,
    string
  ]
  const [listed, why, found, ...texts] = await Promise.all([
    ctl('ls', folder.id),
    ctl('pin', 'why', link),
    ctl('pin', 'search', link),
    ctl('cat', link),
    ctl('cat', below)
  ])
  assert.deepEqual(texts, ['shared text', 'shared text'])
  assert.match(listed, /a b\.txt/)
  assert.match(why, new RegExp(`^${file.cid} is needed by:.*share of a b`, 's'))
  assert.ok(found.includes(folder.pin) && found.includes(`Pins that contain ${file.cid}`), found)
  assert.match(await ctl('get', link, '--output', `${client.folder}/`), /a b\.txt: 1 file/)

  const served = (): Promise<number> => statusOfShare(file.pin)
  await client.client.call(routes.denialAdd, { body: { cid: file.id, reason: 'notice' } })
  await until('the file is denied', async () => (await served()) === 410)
  await ctl('deny', 'rm', link)
  assert.equal((await denials.add(below, 'notice')).cid, file.cid)
  await denials.remove(file.id)
  await until('the file is allowed', async () => (await served()) === 200)
  assert.match(await ctl('erase', '--yes', '--reason', 'notice', link), new RegExp(`${file.cid} is denied`))
  assert.deepEqual([await served(), await denials.resolve(link)], [410, file.cid])
})

it('takes one of many parallel uploads at two peers, and logs no secret', async () => {
  const { stdout, stderr } = await succeed(client, 'upload-url', '--max-size', '1MB', '--expire-in', '10m')
  assert.match(stderr, /only a browser on the machine of the peer.*api\.restapi\.public_url/)
  const url = stdout.trim()
  const { pathname } = new URL(url)
  const token = pathname.slice('/upload/'.length)
  assert.equal((await fetch(`${server.api}/id`, { headers: { authorization: `Bearer ${token}` } })).status, 401)
  assert.equal((await fetch(url, { method: 'OPTIONS' })).status, 204)
  assert.equal((await post(`${url}?replication-min=1`, 'x')).status, 400)
  const body = 'a'.repeat(200_000)
  const answers = await Promise.all([server, client, server, client].map(({ api }) => post(api + pathname, body)))
  assert.deepEqual(
    answers.map(({ status }) => status).sort((a, b) => a - b),
    [200, 401, 401, 401]
  )
  assert.equal(String(await readContent(server, await cidOf(answers.find(({ ok }) => ok)!))), body)
  const log = (): Promise<string> => readFile(join(server.folder, 'http.log'), 'utf8')
  await until('the upload is logged', async () => (await log()).includes('POST /upload/'))
  assert.ok(!(await log()).includes(token.slice(-43)))
})

it('obeys the size, and wraps several files only if asked to', async () => {
  const before = await allocationsOf(server, 'linearizable')
  const form = new FormData()
  form.append('note', 'text')
  for (const name of ['a', 'b']) form.append('file', new Blob([name.repeat(100)]), name)
  assert.equal((await post(await newUrl(10), 'b'.repeat(11))).status, 413)
  assert.equal((await post(`${await newUrl(150)}?wrap-with-directory=true`, form)).status, 413)
  assert.equal((await post(await newUrl(), form)).status, 400)
  assert.deepEqual(await allocationsOf(server, 'linearizable'), before)
  assert.equal((await post(await newUrl(10), 'b'.repeat(10))).status, 200)
  const cid = await cidOf(await post(`${await newUrl()}?wrap-with-directory=true`, form))
  assert.equal(await (await fetch(`${client.api}/ipfs/${cid}/b`)).text(), 'b'.repeat(100))
})

it('names an upload after its file, unless a name is given or the pin has one', async () => {
  await server.client.ownerCreate('namer')
  for (const owner of [undefined, 'namer']) {
    const viewer = createClient({ baseUrl: `http://127.0.0.1:${client.apiPort}`, ...(owner && { owner }) })
    const nameAfter = async (filename: string, query = '', content = 'a named upload'): Promise<string> => {
      const form = new FormData()
      form.append('file', new Blob([content]), filename)
      const { url } = await client.client.uploadUrl(owner === undefined ? {} : { owner })
      return (await viewer.allocation(await cidOf(await post(url + query, form)))).pin.name
    }
    // The owner uploads what the operators have already pinned, and must not learn their name for it.
    assert.equal(await nameAfter('first.txt'), 'first.txt')
    assert.equal(await nameAfter('second.txt'), 'first.txt')
    assert.equal(await nameAfter('third.txt', '?name=given'), 'first.txt')
    assert.equal(await nameAfter('fourth.txt', '?name=', 'without a name'), '')
    assert.equal(await nameAfter('fifth.txt', '?name=given', 'with a name'), 'given')
  }
})

it('ends an upload URL and its running upload with the token that issued it', async () => {
  const { id, token } = await client.client.tokenCreate({ role: 'pin' })
  const issuer = createClient({ baseUrl: client.api, token })
  await assert.rejects(issuer.uploadUrl({ owner: 'blog' }), { code: 'role-missing' })
  const [unused, running] = [await issuer.uploadUrl({ maxBytes: 10 }), await issuer.uploadUrl()]
  const upload = request(running.url, { method: 'POST' })
  const answered = once(upload, 'response')
  // More than the sockets hold, so the peer has begun to read.
  await new Promise((resolve) => upload.write(Buffer.alloc(24_000_000), resolve))
  await server.client.tokenRevoke(id)
  upload.end()
  assert.equal((await answered)[0].statusCode, 401)
  upload.destroy()
  assert.equal((await post(unused.url, 'x')).status, 401)
})

const chromium = findChromium()
it('takes uploads from a page of another origin', { skip: !chromium && 'Chromium is not installed' }, async (t) => {
  const site = createServer((_request, response) => response.setHeader('Content-Type', 'text/html').end('<p>'))
  await once(site.listen(0, '127.0.0.1'), 'listening')
  const browser = await openBrowser(chromium!)
  t.after(() => browser.close().then(() => site.close()))
  const page = await browser.newPage()
  await page.goto(`http://127.0.0.1:${(site.address() as AddressInfo).port}/`)
  const statuses = await page.evaluate(
    async ([first, second]) => {
      const file = new File(['{}'], 'a.json', { type: 'application/json' })
      const form = new FormData()
      form.append('file', file)
      const send = async (url: string, body: File | FormData) => (await fetch(url, { method: 'POST', body })).status
      return [await send(first!, file), await send(second!, form), await send(first!, file)]
    },
    [await newUrl(), await newUrl()]
  )
  assert.deepEqual(statuses, [200, 200, 401])
})

it('charges an upload URL to its owner, within the quota', async () => {
  await server.client.ownerCreate('blog', { quotaBytes: 1000 })
  await server.client.ownerCreate('shop')
  const token = (await succeed(client, 'token', 'create', '--role', 'pin', '--owner', 'blog')).stdout.trim()
  const blog = createClient({ baseUrl: client.api, token })
  const url = (await succeed(client, 'upload-url', '--owner', 'blog', '--max-size', '20MB')).stdout.trim()
  const cids = [
    await cidOf(await post(`${url}?cid-version=1`, 'c'.repeat(400))),
    await cidOf(await post(`${(await blog.uploadUrl()).url}?cid-version=1`, 'd'.repeat(500)))
  ]
  assert.deepEqual((await Array.fromAsync(blog.allocations())).map(({ cid }) => cid).sort(), cids.toSorted())
  await assert.rejects(server.client.unpin(cids[0]!), /owner/)
  const refused = await post((await blog.uploadUrl()).url, 'e'.repeat(101))
  assert.deepEqual([refused.status, refused.headers.get('x-quorate-error')], [413, 'over-quota'])
  assert.doesNotMatch(await refused.text(), /blog|900/)
  assert.equal((await blog.ownOwner()).bytes, 900)
  await assert.rejects(blog.uploadUrl({ owner: 'shop' }), { status: 403 })
  const ofShop = await client.client.uploadUrl({ owner: 'shop' })
  await server.client.ownerRemove('shop')
  await server.client.ownerCreate('shop')
  assert.equal((await post(ofShop.url, 'x')).status, 401)
})

it('limits a token of an owner to some of the names of that owner', async () => {
  await server.client.ownerCreate('site')
  for (const label of ['www', 'site/www', 'site/docs']) await server.client.names.create(label)
  const token = (await succeed(client, 'token', 'create', '--owner', 'site', '--names', 'www')).stdout.trim()
  const ci = createClient({ baseUrl: client.api, token })
  const upload = (name: string) =>
    Array.fromAsync(ci.versions.upload(name, [{ path: 'a', content: Buffer.from('page') }], { cidVersion: 1 }))
  const cid = (await upload('www')).at(-1)!.cid!
  await ci.versions.publish('www', cid)
  await assert.rejects(upload('docs'), { code: 'forbidden' })
  await assert.rejects(ci.pin(cid), { status: 403 })
  const published = (await server.client.names.list()).filter((name) => name.published?.value === `/ipfs/${cid}`)
  assert.deepEqual([published.map(({ label }) => label), (await server.client.owner('site')).bytes], [['site/www'], 4])
})

it('gives the system user of a running server an admin token, and nobody else', async () => {
  const ask = (folder: string, ...words: string[]) =>
    run(server.programs.service, ['--config', folder, 'admin-token', ...words])
  const refuses = async (folder: string, reason: RegExp, ...words: string[]): Promise<void> => {
    const { code, stdout, stderr } = await ask(folder, ...words)
    assert.deepEqual([code, stdout], [1, ''])
    assert.match(stderr, reason)
  }
  await refuses(client.folder, /only a server/)
  await server.stop('SIGKILL')
  await refuses(server.folder, /no peer is running/)
  // Its path is longer than that of a Unix socket may be.
  const folder = join(client.folder, 'long'.repeat(40))
  await cp(server.folder, folder, { recursive: true })
  const original = server
  server = Daemon.ofFolder('server', folder, original)
  await using _original = { [Symbol.asyncDispose]: () => original.remove() }
  const left = join(folder, 'admin-token-0123456789abcdef.request')
  await writeFile(left, '{}')
  await utimes(left, 0, 0)
  const env = {
    CLUSTER_RESTAPI_ANONYMOUSROLE: 'none',
    CLUSTER_RESTAPI_AUDITLOGFILE: 'audit.log',
    CLUSTER_RESTAPI_PUBLICURL: 'https://example.org/quorate/'
  }
  await server.start([], env).ready()
  await refuses(original.folder, /no peer is running/)
  await refuses(folder, /name of a token/, '--name', 'x'.repeat(1000))

  const token = (await ask(folder, '--name', 'rescue')).stdout.trim()
  const listed = await Array.fromAsync(createClient({ baseUrl: server.api, token }).tokens())
  const { id, role } = listed.find(({ name }) => name === 'rescue')!
  assert.equal(role, 'admin')
  const audit = await readFile(join(folder, 'audit.log'), 'utf8')
  assert.match(audit, new RegExp(`"user":"system user ${process.getuid!()}".*"token":"${id}"`))
  assert.ok(!(audit + server.log).includes(token))
  assert.doesNotMatch((await readdir(folder)).join(), /admin-token/)

  const { stdout, stderr } = await succeed(server, '--token', token, 'upload-url')
  assert.match(stdout, /^https:\/\/example\.org\/quorate\/upload\/quorate_\S+\n$/)
  assert.equal(stderr, '')
})
