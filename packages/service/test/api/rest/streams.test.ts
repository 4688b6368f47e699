/** Streamed lists: format, trailers, slow readers, clients that disconnect, and a server that stops. */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { request as httpRequest } from 'node:http'
import { connect } from 'node:net'
import { describe, it } from 'node:test'
import type { GlobalPinInfo } from '@quorate/client/api'
import { ApiServer, cidV0, collect, exampleStatus, listOf } from './api-server.ts'

/** A list that waits for the signal after its items, and then throws the reason. */
async function* untilAborted(
  signal: AbortSignal | undefined,
  ...items: GlobalPinInfo[]
): AsyncGenerator<readonly GlobalPinInfo[]> {
  yield items
  if (signal?.aborted !== true) await new Promise((resolve) => signal?.addEventListener('abort', resolve))
  throw signal?.reason
}

describe('a list', () => {
  it('has one document in each line, and an announced trailer that is empty after success', async () => {
    await using server = await ApiServer.start({ statusAll: () => listOf([exampleStatus], [exampleStatus]) })
    const answer = await server.ask('GET', '/pins')
    assert.equal(answer.status, 200)
    assert.equal(answer.headers['content-type'], 'application/json')
    assert.equal(answer.headers.trailer, 'X-Stream-Error')
    assert.equal(answer.headers['transfer-encoding'], 'chunked')
    assert.deepEqual(answer.trailers, { 'x-stream-error': '' })
    const lines = answer.body.split('\n')
    assert.equal(lines.length, 3)
    assert.equal(lines[2], '')
    assert.equal(JSON.parse(lines[0]!).cid, cidV0)
  })

  it('without items has status 200 and an empty body', async () => {
    await using server = await ApiServer.start({ statusAll: () => listOf() })
    const answer = await server.ask('GET', '/pins')
    assert.deepEqual([answer.status, answer.body, answer.trailers], [200, '', { 'x-stream-error': '' }])
    assert.deepEqual(await collect(server.client().statusAll()), [])
  })

  it('that fails after its first item reports the error in the trailer, in safe characters', async () => {
    for (const [message, trailer] of [
      ['two\r\nlines – and a dash', 'two lines and a dash'],
      ['', 'internal error'],
      ['ошибка', 'internal error'],
      ['x'.repeat(100_000), 'x'.repeat(2_000)]
    ] as const) {
      await using server = await ApiServer.start({
        statusAll: async function* () {
          yield [exampleStatus]
          throw new Error(message)
        }
      })
      const answer = await server.ask('GET', '/pins')
      assert.equal(answer.status, 200)
      assert.deepEqual(answer.trailers, { 'x-stream-error': trailer, 'x-quorate-error': 'internal' })
      await assert.rejects(collect(server.client().statusAll()), { message: trailer })
      assert.equal(server.errors.length, 2)
    }
  })

  it('that fails breaks off for a proxy, unless the proxy passes on trailers', async () => {
    await using server = await ApiServer.start(
      {
        statusAll: async function* () {
          yield [exampleStatus]
          throw new Error('late')
        }
      },
      { anonymousRole: 'admin' }
    )
    const headers = { 'X-Forwarded-For': '203.0.113.1' }
    await assert.rejects(server.ask('GET', '/pins', { headers }), { code: 'ECONNRESET' })
    const { trailers } = await server.ask('GET', '/pins', { headers: { ...headers, TE: 'trailers' } })
    assert.equal(trailers['x-stream-error'], 'late')
  })

  it('has no trailer for HTTP/1.0, and closes the connection after an error', async () => {
    let fail = false
    await using server = await ApiServer.start({
      statusAll: async function* () {
        yield [exampleStatus]
        if (fail) throw new Error('half way')
      }
    })
    const answer = await server.askRaw('GET /pins HTTP/1.0\r\n\r\n')
    assert.match(answer, /^HTTP\/1.1 200 OK\r\n/)
    assert.doesNotMatch(answer, /trailer/i)
    assert.match(answer, /\}\n$/)
    fail = true
    await server.askRaw('GET /pins HTTP/1.0\r\n\r\n').then(
      (text) => assert.doesNotMatch(text, /\}\n$/),
      (error) => assert.equal(error.code, 'ECONNRESET')
    )
  })

  it('is read only as fast as the client receives it', async () => {
    const big = { ...exampleStatus, name: 'x'.repeat(10_000) }
    let given = 0
    const { promise: returned, resolve: onReturn } = Promise.withResolvers<void>()
    await using server = await ApiServer.start({
      statusAll: async function* () {
        try {
          for (;;) {
            // Each item in its own turn of the event loop, like rows from a store.
            await new Promise((resolve) => setImmediate(resolve))
            given++
            yield [big]
          }
        } finally {
          onReturn()
        }
      }
    })
    const socket = connect(server.port, '127.0.0.1')
    socket.pause()
    socket.write('GET /pins HTTP/1.1\r\nHost: x\r\n\r\n')
    // The source is paused: no item is read in as many turns as would be enough for hundreds.
    for (let seen = -1, quiet = 0; quiet < 300; ) {
      await new Promise((resolve) => setImmediate(resolve))
      quiet = given === seen ? quiet + 1 : 0
      seen = given
      assert.ok(given < 5_000, 'the list is still read although the client does not read')
    }
    assert.ok(given > 0)
    socket.destroy()
    await returned
  })

  it('ends when the client disconnects, and nothing is logged', async () => {
    const { promise: ended, resolve: onEnd } = Promise.withResolvers<void>()
    await using server = await ApiServer.start({
      statusAll: async function* (_options, call) {
        try {
          yield* untilAborted(call?.signal, exampleStatus)
        } finally {
          onEnd()
        }
      }
    })
    const request = httpRequest({ port: server.port, path: '/pins' }).end()
    const [response] = await once(request, 'response')
    await once(response, 'data')
    response.destroy()
    await ended
    assert.deepEqual(server.errors, [])
  })

  it('ends with the reason when the server stops', async () => {
    const server = await ApiServer.start({ statusAll: (_options, call) => untilAborted(call?.signal, exampleStatus) })
    const warnings: Error[] = []
    const onWarning = (warning: Error): void => void warnings.push(warning)
    process.on('warning', onWarning)
    const readers = Array.from({ length: 30 }, () => collect(server.client().statusAll()))
    const outcomes = Promise.allSettled(readers)
    while (server.calls.length < 30) await new Promise((resolve) => setImmediate(resolve))
    await server.api.stop()
    for (const outcome of await outcomes) {
      assert.equal(outcome.status, 'rejected')
      assert.match(outcome.reason.message, /the peer is shutting down/)
    }
    process.off('warning', onWarning)
    assert.deepEqual(warnings, [])
    await assert.rejects(server.client().version(), { name: 'TransportError' })
  })

  it('that ignores its signal does not delay the stop of the server', async () => {
    const server = await ApiServer.start({
      statusAll: async function* () {
        yield [exampleStatus]
        await new Promise(() => undefined)
      }
    })
    const request = httpRequest({ port: server.port, path: '/pins' }).end()
    const [response] = await once(request, 'response')
    response.resume()
    const closed = once(response, 'error')
    await server.api.stop()
    await closed
  })
})
