/** The gateway's own TLS listener with clients of HTTP/2, also with those that misbehave. */

import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { mkdtemp, readFile, rm } from 'node:fs/promises'
import {
  type ClientHttp2Stream,
  connect,
  constants,
  type IncomingHttpHeaders,
  type OutgoingHttpHeaders
} from 'node:http2'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { after, describe, it, type TestContext } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { connect as connectTls, type TLSSocket } from 'node:tls'
import { blockKey } from '@quorate/ipfs/dag'
import type { GatewaySection } from '../../config/src/sections/api.ts'
import { readBudget } from '../../http/src/read-budget.ts'
import { serveFiles } from './gateway-server.ts'
import { Dags } from './hostile-dags.ts'

const MIB = 1024 * 1024
const DEFAULT_BYTES = readBudget.maxBytes
const LARGE = randomBytes(3 * MIB)

const folder = await mkdtemp(join(tmpdir(), 'quorate-http2-'))
after(() => rm(folder, { recursive: true }))
const certificate = { sslCertFile: join(folder, 'cert.pem'), sslKeyFile: join(folder, 'key.pem') }
function makeCertificate(name: string): boolean {
  const out = ['-subj', `/CN=${name}`, '-out', certificate.sslCertFile, '-keyout', certificate.sslKeyFile]
  return spawnSync('openssl', ['req', '-x509', '-newkey', 'ed25519', '-nodes', ...out]).status === 0
}
const skip = !makeCertificate('old') && 'there is no openssl to make a certificate'

async function until(condition: () => boolean | Promise<boolean>): Promise<void> {
  const endMs = performance.now() + 60_000
  while (!(await condition())) {
    assert.ok(performance.now() < endMs, `this is still false: ${condition}`)
    await delay(10)
  }
}

async function answerOf(stream: ClientHttp2Stream) {
  let headers: IncomingHttpHeaders = {}
  const parts: Buffer[] = []
  stream.on('response', (sent) => (headers = sent)).on('data', (part: Buffer) => parts.push(part))
  await new Promise((done) => stream.on('close', done))
  return { status: Number(headers[':status']), headers, body: Buffer.concat(parts), rstCode: stream.rstCode }
}

const [DATA, HEADERS, RST_STREAM, SETTINGS, PING, WINDOW_UPDATE] = [0, 1, 3, 4, 6, 8]
const word = (value: number): Buffer => Buffer.from(value.toString(16).padStart(8, '0'), 'hex')
const frame = (type: number, flags: number, id: number, payload: Buffer = Buffer.alloc(0)): Buffer =>
  Buffer.concat([word(payload.length).subarray(1), Buffer.of(type, flags), word(id), payload])
/** A `GET` with `https`, in HPACK. The path must be shorter than 127 bytes. */
const requestFrame = (id: number, path: string, endsStream = true): Buffer =>
  frame(HEADERS, endsStream ? 5 : 4, id, Buffer.from([0x82, 0x87, 4, path.length, ...Buffer.from(path), 1, 1, 0x61]))

async function serve(t: TestContext, settings: Partial<GatewaySection> = {}) {
  const files = [
    { path: 'site/page', content: 'page' },
    { path: 'site/large', content: LARGE },
    { path: 'site/hangs', content: 'hangs' }
  ]
  const gateway = await serveFiles(files, {}, { ...certificate, readHeaderTimeoutMs: 0, ...settings })
  gateway.hanging.add(blockKey(gateway.cids.get('site/hangs')!))
  const dags = new Dags()
  const endless = dags.repeatedFile(randomBytes(MIB), 100, 2)
  for (const { cid, bytes } of dags.blocks.values()) gateway.blocks.set(blockKey(cid), bytes)
  gateway.pinned.add(endless.toString())
  const sockets: TLSSocket[] = []
  t.after(async () => {
    for (const socket of sockets) socket.destroy()
    await gateway.stop()
    readBudget.maxBytes = DEFAULT_BYTES
    await until(() => readBudget.usedBytes === 0)
  })
  function dial(protocol = 'h2'): TLSSocket {
    const socket = connectTls({
      host: '127.0.0.1',
      port: gateway.port,
      rejectUnauthorized: false,
      ALPNProtocols: [protocol]
    })
    sockets.push(socket)
    return socket.on('error', () => undefined)
  }
  function open() {
    const session = connect(`https://127.0.0.1:${gateway.port}`, {
      createConnection: () => dial(),
      maxSendHeaderBlockLength: MIB
    })
    session.on('error', () => undefined)
    const request = (path: string, headers: OutgoingHttpHeaders = {}): ClientHttp2Stream =>
      session
        .request({ ':path': path.startsWith('/') ? path : `/ipfs/${gateway.root}/${path}`, ...headers })
        .on('error', () => undefined)
    return { session, request, get: (path: string, headers?: OutgoingHttpHeaders) => answerOf(request(path, headers)) }
  }
  /** A client that sends the frames, grants all the flow control there is, and reads nothing by itself. */
  function sendFrames(frames: Buffer[]): TLSSocket {
    const socket = dial()
    const preface = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n')
    const windows = [
      frame(SETTINGS, 0, 0, Buffer.from('00047fffffff', 'hex')),
      frame(WINDOW_UPDATE, 0, 0, word(2 ** 30))
    ]
    socket.write(Buffer.concat([preface, ...windows, frame(SETTINGS, 1, 0), ...frames]))
    return socket
  }
  return { ...gateway, dial, open, sendFrames, endless: `/ipfs/${endless}` }
}

const streamIds = (count: number): number[] => Array.from({ length: count }, (_, at) => 2 * at + 1)

describe('HTTP/2 in the gateway', { skip, timeout: 120_000 }, () => {
  it('serves files, ranges, HEAD and errors, and HTTP/1.1 on the same port', async (t) => {
    const gateway = await serve(t, { headers: { 'Keep-Alive': ['timeout=5'], 'X-Own': ['a'] } })
    const { get } = gateway.open()
    for (const { body, headers } of await Promise.all(streamIds(12).map(() => get('large'))))
      assert.deepEqual([body.equals(LARGE), headers['x-own']], [true, 'a'])
    const part = await get('large', { range: 'bytes=5-9' })
    assert.deepEqual([part.status, part.body], [206, LARGE.subarray(5, 10)])
    const head = await get('large', { ':method': 'HEAD' })
    assert.deepEqual([head.status, head.headers['content-length'], head.body.length], [200, `${LARGE.length}`, 0])
    assert.equal((await get('large', { 'if-none-match': head.headers.etag })).status, 304)
    for (const method of ['GET', 'HEAD']) assert.equal((await get('none', { ':method': method })).status, 404)
    const providers = await get(`/routing/v1/providers/${gateway.root}`)
    assert.match(String(providers.body), new RegExp(`/ip4/127.0.0.1/tcp/${gateway.port}/tls/http`))
    const old = gateway.dial('http/1.1')
    old.write(`GET /ipfs/${gateway.root}/page HTTP/1.1\r\nHost: 127.0.0.1\r\nConnection: close\r\n\r\n`)
    assert.match(await text(old), /^HTTP\/1.1 200.*page$/s)
    assert.deepEqual(gateway.errors, [])
  })

  it('takes the host from :authority', async (t) => {
    const gateway = await serve(t, { subdomainHosts: ['gw.test'], allowedHosts: ['site.test'] })
    gateway.names.set('site.test', { root: gateway.root, segments: [], ttlMs: 1000 })
    const { get } = gateway.open()
    for (const host of [`${gateway.root}.ipfs.gw.test`, 'site.test'])
      assert.equal(String((await get('/page', { ':authority': host })).body), 'page')
    const { headers } = await get('page', { ':authority': 'gw.test' })
    assert.equal(headers.location, `https://${gateway.root}.ipfs.gw.test/page`)
  })

  it('resets only the stream whose read fails', async (t) => {
    const gateway = await serve(t)
    const [lastLeaf] = gateway.blocks.entries().find(([, bytes]) => LARGE.subarray(-bytes.length).equals(bytes))!
    gateway.blocks.delete(lastLeaf)
    const { get } = gateway.open()
    for (const path of ['large', 'large?format=car', 'large?format=tar']) {
      const { status, rstCode } = await get(path)
      assert.deepEqual([status, rstCode], [200, constants.NGHTTP2_INTERNAL_ERROR], path)
    }
    assert.equal(String((await get('page')).body), 'page')
  })

  it('cancels the read when its stream or connection is closed, and logs that', async (t) => {
    const httpLogFile = join(folder, 'access.log')
    const gateway = await serve(t, { httpLogFile })
    for (const method of ['GET', 'HEAD'])
      for (const closes of ['stream', 'session']) {
        const { session, request } = gateway.open()
        const stream = request('hangs', { ':method': method })
        await until(() => gateway.hangingReads.length > 0)
        if (closes === 'stream') stream.close()
        else session.destroy()
        await until(() => gateway.hangingReads[0]!.aborted)
        gateway.hangingReads.length = 0
      }
    await gateway.open().get('page')
    const statuses = async () => (await readFile(httpLogFile, 'utf8')).match(/(?<=HTTP\/2\.0" )\d+/g) ?? []
    await until(async () => (await statuses()).length >= 5)
    assert.deepEqual([await statuses(), gateway.errors], [['499', '499', '499', '499', '200'], []])
  })

  it('applies credentials and the rate limit to each stream', async (t) => {
    const gateway = await serve(t, { basicAuthCredentials: { ann: 'secret' }, rateLimit: 0.001, rateLimitBurst: 2 })
    const { get } = gateway.open()
    const authorization = `Basic ${btoa('ann:secret')}`
    assert.equal((await get('page')).status, 401)
    assert.match((await get('page', { authorization })).headers['cache-control']!, /^private/)
    await get('page', { authorization })
    assert.equal((await get('page', { authorization })).status, 429)
  })

  it('refuses large headers, large bodies and unknown methods', async (t) => {
    const gateway = await serve(t, { anonymousRole: 'admin' })
    const { get, request } = gateway.open()
    const statusWith = async (bytes: number) =>
      (await get('page', { a: 'x'.repeat(bytes / 2), b: 'x'.repeat(bytes / 2) })).status
    assert.equal(await statusWith(85_000), 431)
    assert.ok(Number.isNaN(await statusWith(100_000)))
    assert.equal((await answerOf(request('page', { ':method': 'constructor' }).end())).status, 400)
    const put = (bytes: number) => {
      const headers = { ':method': 'PUT', 'content-type': 'application/vnd.ipfs.ipns-record' }
      return answerOf(
        request('/routing/v1/ipns/k51qzi5uqu5dlvj2baxnqndepeb86cbk3ng7n3i46uzyxzyqj2xjonzllnv0v8', headers).end(
          Buffer.alloc(bytes)
        )
      )
    }
    assert.deepEqual([(await put(100)).status, (await put(200_000)).status], [200, 413])
    assert.equal(String((await get('page')).body), 'page')
  })

  it('answers a stream that exceeds write_timeout or read_timeout, and cancels its read', async (t) => {
    const slow = await serve(t, { writeTimeoutMs: 200 })
    assert.match(String((await slow.open().get('hangs')).body), /write_timeout/)
    await until(() => slow.hangingReads.every(({ aborted }) => aborted))
    const gateway = await serve(t, { readTimeoutMs: 200 })
    const { session } = gateway.open()
    const unfinished = session.request({ ':path': `/ipfs/${gateway.root}/hangs` }, { endStream: false })
    const [headers] = await once(
      unfinished.on('error', () => undefined),
      'response'
    )
    assert.deepEqual([headers[':status'], slow.errors], [408, []])
  })

  it('runs at most 100 streams of a connection', async (t) => {
    const gateway = await serve(t)
    const socket = gateway.sendFrames(streamIds(100).map((id) => requestFrame(id, `/ipfs/${gateway.root}/hangs`)))
    await until(() => gateway.hangingReads.length === 100)
    socket.resume().write(requestFrame(201, `/ipfs/${gateway.root}/hangs`))
    await until(() => socket.destroyed)
    await until(() => gateway.hangingReads.every(({ aborted }) => aborted))
    assert.equal(gateway.hangingReads.length, 100)
  })

  it('counts the streams of all connections against the limit of connections', async (t) => {
    const gateway = await serve(t)
    let refusedCount = 0
    for (let count = 0; count < 21; count++) {
      const { request, session } = gateway.open()
      await once(session, 'remoteSettings')
      for (const _id of streamIds(100)) {
        const stream = request('hangs').on('close', () => {
          if (stream.rstCode === constants.NGHTTP2_REFUSED_STREAM) refusedCount++
        })
      }
      await until(() => gateway.hangingReads.length + refusedCount === 100 * (count + 1))
    }
    assert.equal(gateway.hangingReads.length, 2048 - 21)
  })

  it('closes a connection that resets its streams rapidly, or makes the server reset them', async (t) => {
    const gateway = await serve(t)
    const cancel = (id: number) => frame(RST_STREAM, 0, id, word(constants.NGHTTP2_CANCEL))
    const overflow = (id: number) => frame(WINDOW_UPDATE, 0, id, word(2 ** 31 - 1))
    for (const reset of [cancel, overflow]) {
      const socket = gateway.sendFrames([]).resume()
      const ids = streamIds(5000)
      while (ids.length > 0 && !socket.destroyed) {
        const frames = ids.splice(0, 50).flatMap((id) => [requestFrame(id, `/ipfs/${gateway.root}/hangs`), reset(id)])
        socket.write(Buffer.concat(frames))
        await delay(5)
      }
      await until(() => socket.destroyed)
    }
    await until(() => gateway.hangingReads.every(({ aborted }) => aborted))
    assert.equal(String((await gateway.open().get('page')).body), 'page')
  })

  it('limits the requests that wait, although their streams were reset', async (t) => {
    const gateway = await serve(t)
    const entrance = Promise.withResolvers<void>()
    t.mock.getter(readBudget, 'isShort', () => true)
    const enter = t.mock.method(readBudget, 'enter', () => entrance.promise)
    for (let count = 64; count <= 2048; count += 64) {
      const socket = gateway.sendFrames(streamIds(64).map((id) => requestFrame(id, gateway.endless)))
      await until(() => enter.mock.callCount() === count)
      socket.destroy()
    }
    const { get } = gateway.open()
    assert.equal((await get('page')).status, 429)
    entrance.resolve()
    await until(async () => (await get('page')).status === 200)
  })

  it('survives bodies in tiny frames, and random frames', async (t) => {
    const gateway = await serve(t)
    const tiny = Array.from({ length: 20_000 }, () => frame(DATA, 0, 1, Buffer.of(0)))
    const socket = gateway.sendFrames([requestFrame(1, `/ipfs/${gateway.root}/hangs`, false)]).resume()
    await until(() => gateway.hangingReads.length === 1)
    socket.write(Buffer.concat(tiny))
    await until(() => gateway.hangingReads[0]!.aborted)
    for (let type = 0; type < 12; type++) {
      const noise = streamIds(20).flatMap((id) => [
        requestFrame(id, gateway.endless),
        frame(type, id, id, Buffer.alloc(id, type))
      ])
      const other = gateway.sendFrames(noise).resume().end()
      await until(() => other.destroyed)
    }
    assert.equal(String((await gateway.open().get('page')).body), 'page')
  })

  it('drops stalled streams to stay within the budget, and keeps their connection', async (t) => {
    const gateway = await serve(t)
    readBudget.maxBytes = 16 * MIB
    const { request, get } = gateway.open()
    const streams: ClientHttp2Stream[] = []
    await until(async () => {
      const stream = request(gateway.endless)
      const [headers] = await once(stream, 'response')
      if (headers[':status'] === 200) streams.push(stream)
      else stream.resume()
      assert.ok(readBudget.usedBytes <= 16 * MIB)
      return streams.some(({ rstCode }) => rstCode === constants.NGHTTP2_INTERNAL_ERROR)
    })
    for (const stream of streams) stream.destroy()
    assert.deepEqual([String((await get('page')).body), gateway.errors], ['page', []])
  })

  it('charges the budget for what reset streams leave in a blocked connection', async (t) => {
    const httpLogFile = join(folder, 'blocked.log')
    const gateway = await serve(t, { httpLogFile, writeTimeoutMs: 700 })
    const sockets: TLSSocket[] = []
    const endedCount = async () => (await readFile(httpLogFile, 'utf8').catch(() => '')).split('\n').length - 1
    // On a stalled machine, the streams may time out before they have filled the connection.
    await until(async () => {
      const before = await endedCount()
      sockets.push(gateway.sendFrames(streamIds(20).map((id) => requestFrame(id, gateway.endless))))
      await until(async () => (await endedCount()) >= before + 20)
      return readBudget.usedBytes > MIB
    })
    for (const socket of sockets) socket.resume()
    await until(() => readBudget.usedBytes === 0)
  })

  it('closes stalled streams and idle connections, whatever pings they send', async (t) => {
    const gateway = await serve(t, { idleTimeoutMs: 200 })
    const stalled = [requestFrame(1, gateway.endless)]
    const neverEnded = [requestFrame(1, `/ipfs/${gateway.root}/page`, false)]
    const sockets = [[], neverEnded].map((frames) => gateway.sendFrames(frames).resume())
    sockets.push(gateway.sendFrames(stalled))
    await until(async () => {
      await delay(50)
      for (const socket of sockets) socket.write(frame(PING, 0, 0, Buffer.alloc(8)))
      return sockets.every(({ destroyed }) => destroyed)
    })
  })

  it('stops although a client reads nothing, and says goodbye to the others', async (t) => {
    const gateway = await serve(t)
    const { session, get } = gateway.open()
    await get('page')
    const waiting = get('hangs')
    gateway.sendFrames([requestFrame(1, gateway.endless)])
    await until(() => gateway.hangingReads.length > 0 && readBudget.usedBytes >= MIB)
    const [[code], { status }] = await Promise.all([once(session, 'goaway'), waiting, gateway.stop()])
    assert.deepEqual([code, status], [constants.NGHTTP2_NO_ERROR, 503])
  })

  it('is still offered with a renewed certificate', async (t) => {
    t.mock.timers.enable({ apis: ['setInterval'] })
    const gateway = await serve(t)
    makeCertificate('new')
    await until(async () => {
      t.mock.timers.tick(10_000)
      const { session, get } = gateway.open()
      assert.equal(String((await get('page')).body), 'page')
      return (session.socket as TLSSocket).getPeerCertificate().subject.CN === 'new'
    })
  })
})
