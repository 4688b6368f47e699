/** Framed answers of the REST API, through a proxy that loses trailers and hides cuts. */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type IncomingMessage, request } from 'node:http'
import { describe, it } from 'node:test'
import { createClient } from '@quorate/client'
import { ApiError, framedAnswerType } from '@quorate/client/api'
import type { HttpDatacenters } from '@quorate/ports'
import fastify from 'fastify'
import { FakePeer, gate } from '../../client/test/fake-peer.ts'
import { ApiServer, cidV1, collect, examplePeer, examplePin } from '../../service/test/api/rest/api-server.ts'
import { frameAnswers } from '../src/api/framed-answer.ts'
import { askDatacenter } from '../src/other-datacenter.ts'

/**
 * Like Envoy, it forwards `TE: trailers` and drops the trailers.
 *
 * @param options - `hidesCuts` ends a cut answer cleanly, and `hidesAccept` makes the peer answer without frames, as IPFS Cluster does
 */
const startProxy = (port: number, options: { hidesCuts?: boolean; hidesAccept?: boolean; onData?: () => void } = {}) =>
  FakePeer.start((incoming, outgoing) => {
    const headers = {
      ...incoming.headers,
      'x-forwarded-for': '127.0.0.1',
      ...(options.hidesAccept && { accept: '*/*' })
    }
    const sent = request({
      host: '127.0.0.1',
      port,
      method: incoming.method,
      path: incoming.url,
      headers,
      agent: false
    })
    sent.on('error', () => outgoing.headersSent || outgoing.writeHead(503).end())
    sent.on('response', (answer) => {
      const { 'content-length': _length, trailer: _trailer, ...kept } = answer.headers
      outgoing.writeHead(answer.statusCode!, kept)
      answer.on('data', (chunk) => outgoing.write(chunk, options.onData))
      answer.on('close', () => (answer.complete || options.hidesCuts ? outgoing.end() : outgoing.destroy()))
    })
    incoming.pipe(sent)
  })

const notReady = () => new ApiError('not-ready', 'the peer is busy', { retryAfterMs: 7000 })
const asksForFrames = { headers: { Accept: framedAnswerType } }

/** A peer whose list and whose file fail after their first part. */
const startFailing = (after: Promise<void>) =>
  ApiServer.start(
    {
      async *allocations() {
        yield examplePin
        await after
        throw notReady()
      },
      async *cat() {
        yield Buffer.from('con')
        await after
        throw notReady()
      }
    },
    { anonymousRole: 'admin' }
  )

describe('framed answers', { concurrency: true }, () => {
  for (const [name, options] of Object.entries({ 'node:http': {}, fetch: { fetch } })) {
    it(`report the error of a list whose trailers are dropped, with ${name}`, async () => {
      await using server = await startFailing(Promise.resolve())
      await using proxy = await startProxy(server.port)
      const pins = createClient({ baseUrl: proxy.baseUrl, ...options }).allocations()
      await assert.rejects(collect(pins), { code: 'not-ready', message: 'the peer is busy' })
    })

    it(`reveal a cut file that a proxy ends cleanly, with ${name}`, async () => {
      const passed = gate()
      await using server = await startFailing(passed.opened)
      await using proxy = await startProxy(server.port, { hidesCuts: true, onData: passed.open })
      const bytes = createClient({ baseUrl: proxy.baseUrl, ...options }).content.read(cidV1)
      await assert.rejects(collect(bytes), { code: 'broken-off' })
    })
  }

  it('are not needed to notice that a list has failed behind Envoy', async () => {
    const passed = gate()
    await using server = await startFailing(passed.opened)
    await using proxy = await startProxy(server.port, { hidesAccept: true, onData: passed.open })
    await assert.rejects(collect(createClient({ baseUrl: proxy.baseUrl }).allocations()), { name: 'TransportError' })
  })

  /** Runs a request whose operation finishes only when a keep-alive frame has passed the proxy. */
  async function slowly<T>(
    operations: (alive: Promise<void>) => Parameters<typeof ApiServer.start>[0],
    call: (client: ReturnType<typeof createClient>) => Promise<T>
  ): Promise<T> {
    const alive = gate()
    await using server = await ApiServer.start(operations(alive.opened), { basicAuthCredentials: { a: 'b' } })
    await using proxy = await startProxy(server.port, { onData: alive.open })
    try {
      return await call(createClient({ baseUrl: proxy.baseUrl, basicAuth: 'a:b', timeoutMs: 10_000 }))
    } finally {
      assert.deepEqual(server.errors, [])
    }
  }

  it('keep a slow document alive, and deliver its headers', async () => {
    const allocation = await slowly(
      (alive) => ({ allocation: () => alive.then(() => ({ pin: examplePin, stale: true })) }),
      (client) => client.allocation(cidV1)
    )
    assert.deepEqual([allocation.pin.cid, allocation.stale], [cidV1, true])
  })

  it('keep a slow empty answer alive', () =>
    slowly(
      (alive) => ({ peerRemove: () => alive }),
      (client) => client.peerRemove(examplePeer.id)
    ))

  it('deliver the status, the code and Retry-After of a slow failure', async () => {
    const failing = (alive: Promise<void>) => ({
      info: () => alive.then(() => Promise.reject(notReady())),
      async *allocations() {
        yield await alive.then(() => Promise.reject(notReady()))
      }
    })
    const expected = { code: 'not-ready', status: 503, retryAfterMs: 7000, isOfProxy: false }
    await Promise.all([
      assert.rejects(
        slowly(failing, (client) => client.id()),
        expected
      ),
      assert.rejects(
        slowly(failing, (client) => collect(client.allocations())),
        expected
      )
    ])
  })

  it('deliver the error of write_timeout', async () => {
    const never = gate()
    await using server = await ApiServer.start(
      { info: () => never.opened.then(() => examplePeer) },
      { writeTimeoutMs: 1200 }
    )
    await assert.rejects(server.client().id(), { code: 'response-timeout' }).finally(never.open)
  })

  it('do not begin while the request body arrives, nor for callers that do not ask', async () => {
    const alive = gate()
    await using server = await ApiServer.start(
      { info: () => alive.opened.then(() => examplePeer) },
      { anonymousRole: 'admin' }
    )
    const headers = { ...asksForFrames.headers, 'Content-Type': 'application/x-ndjson', Via: '1.1 proxy' }
    const upload = request(`${server.baseUrl}/pins`, { method: 'POST', headers, agent: false })
    const uploaded = once(upload, 'response')
    await new Promise((resolve) => upload.write(`{"cid":"${cidV1}"}\n`, resolve))
    const plain = server.ask('GET', '/id')
    // The first keep-alive frame of a later request shows that the others have been silent for as long.
    const later = request(`${server.baseUrl}/id`, { ...asksForFrames, agent: false }).end()
    const [answer] = (await once(later, 'response')) as [IncomingMessage]
    assert.equal(upload.socket!.bytesRead, 0)
    alive.open()
    upload.end()
    await once(answer.resume(), 'end')
    await once((await uploaded)[0].resume(), 'end')
    assert.equal(JSON.parse((await plain).body).id, examplePeer.id)
  })

  it('leave quick failures and quick documents as they are', async () => {
    await using server = await ApiServer.start({ info: () => Promise.reject(notReady()) })
    for (const path of ['/id', '/version', '/health', '/nothing', '/allocations?filter=wrong']) {
      const [plain, asked] = [await server.ask('GET', path), await server.ask('GET', path, asksForFrames)]
      assert.deepEqual({ ...asked, headers: { ...asked.headers, date: plain.headers.date } }, plain)
    }
  })

  it('can be read by a page of another origin, and are not cached', async () => {
    await using server = await ApiServer.start({}, { corsAllowedOrigins: ['http://a.example'] })
    const { headers } = await server.ask('GET', '/allocations', {
      headers: { ...asksForFrames.headers, Origin: 'http://a.example' }
    })
    assert.partialDeepStrictEqual(headers, {
      'content-type': framedAnswerType,
      'access-control-allow-origin': 'http://a.example',
      'cache-control': 'no-store, no-transform'
    })
  })

  it('are made by the peer that forwards a request to another datacenter', async (t) => {
    const alive = gate()
    await using other = await startFailing(Promise.resolve())
    const datacenters = {
      async request(_name, { target, headers }) {
        await alive.opened
        return (await once(request(other.baseUrl + target, { headers, agent: false }).end(), 'response'))[0]
      }
    } as HttpDatacenters
    const app = fastify({ forceCloseConnections: true })
    t.after(() => app.close())
    frameAnswers(app, () => 'stream')
    app.get('/allocations', async ({ raw }, reply) => {
      const send = await askDatacenter(datacenters, 'dc2', raw, reply.raw)
      reply.hijack()
      await send({})
    })
    const { port } = new URL(await app.listen({ host: '127.0.0.1', port: 0 }))
    await using proxy = await startProxy(Number(port), { onData: alive.open })
    const pins = createClient({ baseUrl: proxy.baseUrl, datacenter: 'dc2' }).allocations()
    assert.equal((await pins.next()).value?.cid, cidV1)
    await assert.rejects(pins.next(), { code: 'not-ready' })
  })
})
