import assert from 'node:assert/strict'
import { text } from 'node:stream/consumers'
import { describe, it } from 'node:test'
import { createClient, routes } from '@quorate/client'
import { FakePeer, sendJson, sendStream } from './fake-peer.ts'

describe('call', () => {
  it('sends the parameters, the query and the body of a route, and decodes its object', async () => {
    await using peer = await FakePeer.start(async (request, response) =>
      sendJson(response, 200, { notes: [await text(request)] })
    )
    const client = createClient({ baseUrl: peer.baseUrl })
    const notes: readonly string[] = await client.call(routes.backupRestoreSeries, {
      query: { isPartial: true },
      body: { a: 1 }
    })
    assert.deepEqual(
      notes.map((note) => JSON.parse(note)),
      [{ a: 1 }]
    )
    assert.deepEqual(peer.requests, ['POST /backup/series?partial=true'])
  })

  it('yields the items of a stream, and resolves without an answer', async () => {
    await using peer = await FakePeer.start((request, response) =>
      request.method === 'GET' ? sendStream(response, [{ a: 1 }, { a: 2 }]) : void response.writeHead(204).end()
    )
    const client = createClient({ baseUrl: peer.baseUrl })
    assert.deepEqual(await Array.fromAsync(client.call(routes.backupSeries, {})), [{ a: 1 }, { a: 2 }])
    await client.call(routes.forceLeave, { params: { name: 'a b' }, query: { prune: true } })
    assert.deepEqual(peer.requests, ['GET /backup/series', 'POST /agent/force-leave/a%20b?prune=true'])
  })

  it('refuses a route whose body is a stream, and a request without its parameters', async () => {
    await using peer = await FakePeer.start((_, response) => void response.writeHead(204).end())
    const client = createClient({ baseUrl: peer.baseUrl })
    assert.throws(() => client.call(routes.pinMany, {}), /^TypeError: cannot call POST \/pins: /)
    // @ts-expect-error The route needs `params`.
    void (() => client.call(routes.tokenRevoke, {}))
    assert.deepEqual(peer.requests, [])
  })
})
