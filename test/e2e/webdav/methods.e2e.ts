/** The rights, conditions, times and limits of WebDAV, at two servers that share a tree. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { mkdir, writeFile } from 'node:fs/promises'
import { request } from 'node:http'
import { connect } from 'node:net'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { after, before, it } from 'node:test'
import { createClient } from '@quorate/client'
import { bootstrapCluster, cleanUp, type Daemon, run, until } from '../support/daemon.ts'

const QUOTA = 8_000_000
let peers: readonly Daemon[]
const tokens: Record<string, string> = {}

before(async () => {
  peers = await bootstrapCluster(2)
  const { client } = peers[0]!
  await client.ownerCreate('ann', { quotaBytes: QUOTA })
  await client.ownerCreate('bob', { quotaBytes: QUOTA })
  const wanted = {
    ann: { role: 'pin', owner: 'ann' },
    bob: { role: 'pin', owner: 'bob' },
    reader: { role: 'read', owner: 'ann' },
    operator: { role: 'pin' }
  } as const
  for (const [name, options] of Object.entries(wanted)) tokens[name] = (await client.tokenCreate(options)).token
})
after(() => cleanUp(peers))

const LOCK =
  '<lockinfo xmlns="DAV:"><lockscope><exclusive/></lockscope><locktype><write/></locktype><owner>&lt;me</owner></lockinfo>'

/** Begins a request whose path is sent as it is. */
function begin(method: string, path: string, { as = 'ann', at = 0, headers = {} } = {}) {
  const auth = as === '' ? undefined : `anybody:${tokens[as] ?? as}`
  const sent = request(peers[at]!.api, { method, path, auth, headers })
  const answer = once(sent, 'response').then(async ([response]) => {
    const bytes = await buffer(response)
    return { status: response.statusCode, headers: response.headers, bytes, text: bytes.toString() }
  })
  return { sent, answer }
}

function send(method: string, path: string, options: Parameters<typeof begin>[2] & { body?: string | Buffer } = {}) {
  const { sent, answer } = begin(method, path, options)
  sent.end(options.body)
  return answer
}

const statusOf = async (...asked: Parameters<typeof send>) => (await send(...asked)).status
const treeOf = (owner: string) => createClient({ baseUrl: peers[0]!.api, owner }).files

it('needs a token although the API is open, and gives each token its tree and its role', async () => {
  for (const as of ['', 'wrong', `${tokens.ann!.slice(0, -4)}AAAA`])
    for (const method of [...(as === '' ? [] : ['OPTIONS']), 'PROPFIND', 'PUT', 'POST']) {
      const { status, headers } = await send(method, '/dav/', { as })
      assert.deepEqual([status, headers['www-authenticate']], [401, 'Basic realm="Quorate WebDAV", charset="UTF-8"'])
    }
  for (const path of ['/%64av/a', '/d%61v/a', '//dav/a', `${peers[0]!.api}/dav/a`, '/dav;/a'])
    assert.ok((await statusOf('PUT', path, { as: '' })) >= 300, path)
  assert.equal((await peers[0]!.client.files.list('/')).entries.length, 0)
  const { status, headers } = await send('GET', '/dav', { as: '' })
  assert.deepEqual([status, headers.location, headers['www-authenticate']], [307, '/dav/', undefined])

  for (const as of ['ann', 'bob', 'operator']) assert.equal(await statusOf('PUT', '/dav/who', { as, body: as }), 201)
  for (const as of ['bob', 'operator']) assert.equal((await send('GET', '/dav/who', { as, at: 1 })).text, as)
  assert.equal((await send('GET', '/dav/who', { as: 'reader' })).text, 'ann')
  for (const method of ['PUT', 'DELETE', 'MKCOL', 'COPY', 'MOVE', 'PROPPATCH', 'LOCK', 'UNLOCK'])
    assert.equal(await statusOf(method, '/dav/who', { as: 'reader' }), 403, method)
  assert.equal(await statusOf('PUT', '/dav/who', { headers: { Origin: 'http://example.org' } }), 403)
  assert.equal(await statusOf('PUT', '/dav/who', { headers: { Host: 'example.org' } }), 403)
  assert.equal(await statusOf('PUT', '/dav/who?dc=other'), 400)
  assert.equal(await statusOf('PROPFIND', '/pins'), 403)
  assert.equal(await statusOf('GET', '/files/stat?path=/who'), 200)
})

it('answers OPTIONS without a token, in the same way for every path', async () => {
  const answers = await Array.fromAsync(['/dav', '/dav/who', '/dav/missing/file'], async (path) => {
    const { status, headers, text } = await send('OPTIONS', path, { as: '' })
    return { status, text, dav: headers.dav, names: Object.keys(headers) }
  })
  for (const answer of answers) assert.deepEqual(answer, { ...answers[0], status: 200, text: '', dav: '1, 2, 3' })
})

it('lets only one of two editors at different peers win, also if both have passed the first check', async () => {
  const { etag } = (await send('PUT', '/dav/notes', { body: 'first' })).headers
  assert.equal(etag, `"${(await treeOf('ann').stat('/notes')).cid}"`)
  for (const [path, headers] of [
    ['/dav/notes', { 'If-Match': etag }],
    ['/dav/fresh', { 'If-None-Match': '*' }]
  ] as const) {
    const slow = begin('PUT', path, { at: 1, headers })
    // The buffers of the connection hold less than this, so the peer has begun to read the body afterwards.
    await new Promise((resolve) => slow.sent.write(randomBytes(2_000_000), resolve))
    assert.ok((await statusOf('PUT', path, { headers, body: 'quick' })) < 300)
    slow.sent.end()
    assert.equal((await slow.answer).status, 412)
    assert.equal((await send('GET', path, { at: 1 })).text, 'quick')
  }
  const stale = { 'If-Match': etag, Destination: '/dav/moved' }
  for (const method of ['DELETE', 'MOVE', 'COPY'])
    assert.equal(await statusOf(method, '/dav/notes', { headers: stale }), 412)
  const headers = { Destination: '/dav/only', Overwrite: 'F' }
  const moves = ['/dav/notes', '/dav/fresh'].map((path, at) => statusOf('MOVE', path, { at, headers }))
  assert.deepEqual((await Promise.all(moves)).sort(), [201, 412])
})

it('stores times, and serves ranges without a type that a browser would run', async () => {
  const put = await send('PUT', '/dav/a.svg', { body: '0123456789', headers: { 'X-OC-Mtime': '1700000000' } })
  assert.equal(put.headers['x-oc-mtime'], 'accepted')
  const { status, text, headers } = await send('GET', '/dav/a.svg', { headers: { Range: 'bytes=2-4' } })
  assert.deepEqual([status, text, headers['last-modified']], [206, '234', 'Tue, 14 Nov 2023 22:13:20 GMT'])
  assert.match(headers['content-type'], /^text\/plain/)
  assert.match(headers['content-security-policy'], /^sandbox/)
  assert.equal(await statusOf('GET', '/dav/a.svg', { headers: { 'If-None-Match': put.headers.etag } }), 304)

  const date = 'Wed, 01 Jan 2020 10:00:00 GMT'
  const patch = (other: string) => ({
    body: `<propertyupdate xmlns="DAV:" xmlns:Z="urn:schemas-microsoft-com:"><set><prop><Z:Win32LastModifiedTime>${date}</Z:Win32LastModifiedTime><Z:${other}>1</Z:${other}></prop></set></propertyupdate>`
  })
  assert.match((await send('PROPPATCH', '/dav/a.svg', patch('Colour'))).text, / 424 .* 403 /)
  assert.equal((await treeOf('ann').stat('/a.svg')).mtime, 1_700_000_000)
  await send('PROPPATCH', '/dav/a.svg', patch('Win32FileAttributes'))
  const head = (await send('HEAD', '/dav/a.svg')).headers
  assert.deepEqual([head['last-modified'], head['content-length']], [date, '10'])
  await treeOf('ann').write('/timeless', 'a', { create: true })
  assert.equal((await send('HEAD', '/dav/timeless')).headers['last-modified'], 'Sat, 01 Jan 2000 00:00:00 GMT')
})

it('trusts no condition with a date for an entry without a time', async () => {
  await treeOf('ann').write('/undated', 'abc', { create: true })
  for (const date of ['Sat, 01 Jan 2000 00:00:00 GMT', 'Wed, 01 Jan 2020 10:00:00 GMT']) {
    for (const method of ['PUT', 'DELETE'])
      assert.equal(await statusOf(method, '/dav/undated', { headers: { 'If-Unmodified-Since': date } }), 412)
    for (const headers of [{ 'If-Modified-Since': date }, { 'If-Range': date, Range: 'bytes=1-' }])
      assert.equal((await send('GET', '/dav/undated', { headers })).text, 'abc')
  }
})

it('does not show a symbolic link as a file', async () => {
  const link = { path: 'link', type: 'symlink', content: 'target' } as const
  await Array.fromAsync(treeOf('ann').add('/links/', [link], { noPin: true, parents: true }))
  const { text } = await send('PROPFIND', '/dav/links', { headers: { Depth: '1' } })
  assert.deepEqual(text.match(/(?<=<D:href>)[^<]*/g), ['/dav/links/'])
  for (const method of ['GET', 'HEAD', 'PROPFIND']) assert.equal(await statusOf(method, '/dav/links/link'), 404)
  assert.equal(await statusOf('PUT', '/dav/links/link', { body: 'a' }), 409)
})

it('refuses a file that is longer than the quota before its body', { timeout: 20_000 }, async () => {
  for (const name of ['Content-Length', 'X-Expected-Entity-Length']) {
    const { sent, answer } = begin('PUT', '/dav/huge', { headers: { [name]: QUOTA + 1 } })
    sent.flushHeaders()
    assert.equal((await answer).status, 507)
    sent.destroy()
  }
})

it('serves the longest path, and lets no move or copy make it longer', async () => {
  for (const path of [`/${'n'.repeat(4095)}`, `/links/${'n'.repeat(4089)}`]) {
    assert.equal(await statusOf('PUT', `/dav${path}`, { body: 'long' }), 201)
    assert.equal((await send('GET', `/dav${path}`)).text, 'long')
    assert.equal((await treeOf('ann').stat(path)).size, 4)
  }
  for (const method of ['MOVE', 'COPY'])
    assert.equal(await statusOf(method, '/dav/links', { headers: { Destination: '/dav/longer' } }), 413)
})

it('replaces a file that fills most of the quota, and does not store the same chunks again', async () => {
  const [as, body] = ['bob', randomBytes(0.7 * QUOTA)]
  const usage = async () => {
    const asked = '<propfind xmlns="DAV:"><prop><quota-used-bytes/><quota-available-bytes/></prop></propfind>'
    const { text } = await send('PROPFIND', '/dav/', { as, body: asked, headers: { Depth: '0' } })
    const [used, available] = text.match(/(?<=-bytes>)\d+/g)!.map(Number)
    assert.equal(used! + available!, QUOTA)
    return used!
  }
  assert.equal(await statusOf('PUT', '/dav/large', { as, body }), 201)
  const other = randomBytes(body.length)
  const replaced = await send('PUT', '/dav/large', { as, body: other })
  assert.equal(replaced.status, 204, replaced.text)
  await peers[0]!.ctl('files', 'keep', '--owner', as, '1h')
  for (let count = 0; count < 2; count++) assert.equal(await statusOf('PUT', '/dav/large', { as, body: other }), 204)
  assert.equal(await statusOf('COPY', '/dav/large', { as, headers: { Destination: '/dav/copy' } }), 201)
  assert.ok(Math.abs((await usage()) - body.length) < 100_000)
  assert.equal((await Array.fromAsync(treeOf(as).removed('/large'))).length, 2)
  assert.equal(await statusOf('PUT', '/dav/large', { as, body }), 507)
  assert.ok((await send('GET', '/dav/large', { as })).bytes.equals(other))
})

it('lists names with any bytes, and a denied file that can be deleted but not read or copied', async () => {
  assert.equal(await statusOf('MKCOL', '/dav/odd/'), 201)
  const paths = ['%FF%FE', '%01%3C%26', 'denied'].map((name) => `/dav/odd/${name}`)
  for (const path of paths) assert.equal(await statusOf('PUT', path, { body: path }), 201)
  await peers[0]!.ctl('deny', 'add', '--reason', 'a test', (await treeOf('ann').stat('/odd/denied')).cid)
  await until('it is denied', async () => (await statusOf('GET', '/dav/odd/denied')) === 410)
  const { text } = await send('PROPFIND', '/dav/odd', { headers: { Depth: '1' } })
  assert.deepEqual(text.match(/(?<=<D:href>)[^<]*/g)!.sort(), ['/dav/odd/', ...paths].sort())
  assert.match(text, /<D:displayname>\ufffd&lt;&amp;</)
  assert.equal((await send('GET', paths[0]!)).text, paths[0])
  assert.equal(await statusOf('COPY', '/dav/odd/denied', { headers: { Destination: '/dav/b' } }), 410)
  assert.equal(await statusOf('DELETE', '/dav/odd/denied'), 204)
})

it('applies a lock at every peer, to every interface of the same tree', async () => {
  await send('MKCOL', '/dav/d')
  const { status, headers, text } = await send('LOCK', '/dav/d/f', {
    at: 1,
    body: LOCK,
    headers: { Timeout: 'Infinite' }
  })
  assert.equal(status, 201)
  assert.match(text, /<D:owner>&lt;me<\/D:owner><D:timeout>Second-3600</)
  const token = headers['lock-token']
  assert.equal(await statusOf('PUT', '/dav/d/f'), 423)
  assert.equal(await statusOf('DELETE', '/dav/d'), 423)
  assert.equal(await statusOf('COPY', '/dav/who', { headers: { Destination: '/dav/d' } }), 423)
  assert.equal(await statusOf('UNLOCK', '/dav/d/f', { as: 'bob', headers: { 'Lock-Token': token } }), 409)
  await assert.rejects(treeOf('ann').write('/d/f', 'by the API'), { code: 'file-locked', message: /"<me" for another/ })
  await assert.rejects(treeOf('ann').mv('/d', '/moved'), { code: 'file-locked' })
  // The page uploads through this route.
  const upload = treeOf('ann').add('/d/', [{ path: 'f', content: 'by the page' }], { overwrite: 'file' })
  await assert.rejects(Array.fromAsync(upload), { code: 'file-locked' })
  for (const text of ['earlier', 'by the API']) await treeOf('ann').write('/d/f', text, { breakLocks: true })
  await assert.rejects(treeOf('ann').restore('/d/f', { force: true }), { code: 'file-locked' })
  await assert.rejects(treeOf('ann').restore('/d', { force: true, sinceMs: 1 }), { code: 'file-locked' })
  assert.equal((await send('GET', '/dav/d/f')).text, 'by the API')
  assert.equal(await statusOf('PUT', '/dav/d/f'), 423)
  assert.equal(await statusOf('DELETE', '/dav/d', { headers: { If: `</dav/d/f> (${token})` } }), 204)
  assert.equal(await statusOf('MKCOL', '/dav/d'), 201)
  assert.equal(await statusOf('PUT', '/dav/d/f'), 201)
})

it('keeps a locked file in quorate-ctl, until --break-locks is given or the token is revoked', async () => {
  const peer = peers[1]!
  const source = join(peer.folder, 'source')
  await mkdir(source)
  const env = { XDG_CACHE_HOME: join(peer.folder, 'cache') }
  const ctl = (...args: string[]) => run(peer.programs.ctl, ['--host', peer.api, ...args], { env })
  async function sync(text: string, ...args: string[]) {
    for (const name of ['open ü', 'other']) await writeFile(join(source, name), text)
    const { code } = await ctl('sync', ...args, source, '/synced')
    const read = async (name: string) => (await send('GET', `/dav/synced/${name}`, { as: 'operator' })).text
    return [code, await read('open%20%C3%BC'), await read('other')]
  }
  assert.deepEqual(await sync('1'), [0, '1', '1'])
  const { token } = await peers[0]!.client.tokenCreate({ role: 'pin' })
  assert.equal(await statusOf('LOCK', '/dav/synced/open%20%C3%BC', { as: token, body: LOCK }), 200)
  assert.deepEqual(await sync('22'), [4, '1', '22'])
  assert.deepEqual(await sync('333', '--break-locks'), [0, '333', '333'])
  const chmod = ['files', 'chmod', '600', '/synced/open ü']
  const refused = await ctl(...chmod)
  assert.match(refused.stdout + refused.stderr, /open ü is locked by .*--break-locks/)
  assert.equal((await ctl(...chmod, '--break-locks')).code, 0)
  // `add` replaces no file, so only the lock of a folder can be in its way.
  assert.equal(await statusOf('LOCK', '/dav/synced/', { as: token, body: LOCK, headers: { Depth: '0' } }), 200)
  const add = ['add', '--no-pin', '--to-files', '/synced/added', join(source, 'other')]
  const notAdded = await ctl(...add)
  assert.match(notAdded.stdout + notAdded.stderr, /synced is locked by .*--break-locks/)
  assert.equal((await ctl(...add, '--break-locks')).code, 0)
  await peers[0]!.client.tokenRevoke(token.split('_')[1]!)
  await peer.client.files.rm('/synced', { recursive: true })
})

it('refuses what it cannot obey, and changes nothing', async () => {
  const before = await treeOf('ann').stat('/')
  const depth = { Depth: '0' }
  const cases = [
    [400, 'PUT', '/dav/who', { headers: { 'Content-Range': 'bytes 0-0/9' }, body: 'a' }],
    [400, 'PUT', '/dav/who', { headers: { 'X-Expected-Entity-Length': '9' }, body: '' }],
    [400, 'PUT', '/dav/who', { headers: { 'X-OC-Mtime': 'soon' } }],
    [415, 'PUT', '/dav/who', { headers: { 'Content-Encoding': 'gzip' } }],
    [409, 'PUT', '/dav/who/below', {}],
    [409, 'MKCOL', '/dav/who/below', {}],
    [404, 'GET', '/dav/who/below', {}],
    [405, 'PUT', '/dav/odd', {}],
    [405, 'POST', '/dav/who', { as: 'operator' }],
    [400, 'PUT', '/dav/odd/../who', {}],
    [413, 'PUT', `/dav/${'a'.repeat(5000)}`, {}],
    [403, 'DELETE', '/dav/', {}],
    [403, 'MOVE', '/dav/odd/%FF%FE', { headers: { Destination: '/dav/odd' } }],
    [502, 'MOVE', '/dav/who', { headers: { Destination: '/files/who' } }],
    [403, 'PROPFIND', '/dav/', { headers: { Depth: 'infinity' } }],
    [400, 'PROPFIND', '/dav/', { headers: depth, body: '<!DOCTYPE a [<!ENTITY b "c">]><propfind xmlns="DAV:"/>' }],
    [400, 'PROPFIND', '/dav/', { headers: depth, body: '<a>'.repeat(20_000) }],
    [413, 'PROPFIND', '/dav/', { headers: depth, body: ' '.repeat(100_000) }],
    [413, 'LOCK', '/dav/who', { body: LOCK.replace('me', 'm'.repeat(2000)) }]
  ] as const
  for (const [status, method, path, options] of cases) {
    const answer = await send(method, path, options)
    assert.equal(answer.status, status, `${method} ${path.slice(0, 40)}: ${answer.text}`)
  }
  assert.deepEqual(await treeOf('ann').stat('/'), before)
})

it('lets a caller that closes its connections, such as nginx, send a whole file before it reads a refusal', async () => {
  const body = Buffer.alloc(20_000_000)
  const socket = connect({ host: '127.0.0.1', port: peers[0]!.apiPort, allowHalfOpen: true })
  socket.write(`PUT /dav/a HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nContent-Length: ${body.length}\r\n\r\n`)
  await once(socket.end(body), 'finish')
  assert.match((await buffer(socket)).toString(), /^HTTP\/1.1 401 /)
})
