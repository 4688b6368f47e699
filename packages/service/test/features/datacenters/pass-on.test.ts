import assert from 'node:assert/strict'
import { EventEmitter, once } from 'node:events'
import { type IncomingMessage, request, type ServerResponse } from 'node:http'
import { PassThrough, type Readable } from 'node:stream'
import { describe, it } from 'node:test'
import type { HttpAgent, HttpDatacenters } from '@quorate/ports'
import { rememberSender } from '../../../../http/src/authenticate.ts'
import { askDatacenter, roleOfPassedOn, withDatacenter } from '../../../../http/src/other-datacenter.ts'
import { createRestApi } from '../../../src/api/rest/rest-api.ts'
import { ApiServer, cidV0, fakePeer, noBlocks, section } from '../../api/rest/api-server.ts'
import { silent } from '../../cluster/consensus/fakes.ts'

describe('a request with dc=', () => {
  it('reaches the other datacenter only if the sender may do the same here', async () => {
    await using there = await ApiServer.start()
    const targets: string[] = []
    const datacenters: Pick<HttpDatacenters, 'local' | 'request'> = {
      local: 'dc1',
      async request(name, { method, target, headers }) {
        targets.push(`${name} ${method} ${target}`)
        const outgoing = request({ host: '127.0.0.1', port: there.port, method, path: target, headers }).end()
        return ((await once(outgoing, 'response')) as [IncomingMessage])[0]
      }
    }
    const agent = { datacenters } as HttpAgent
    const parts = { peer: fakePeer({}), connector: noBlocks, agent, logger: silent, notReady: () => undefined }
    const here = createRestApi(parts, { ...section, anonymousRole: 'read' })
    await here.start()
    const ask = async (method: string, path: string): Promise<number> => {
      const port = here.addresses()[0]!.split('/').at(-1)
      const [answer] = await once(request({ host: '127.0.0.1', port, method, path }).end(), 'response')
      answer.resume()
      return answer.statusCode
    }
    try {
      assert.equal(await ask('GET', `/pins/${cidV0}?local=true&dc=DC2`), 200)
      assert.equal(await ask('POST', `/pins/${cidV0}?dc=dc2`), 403)
      // These paths have no route here, so reading is enough for them. They must not become others on the way.
      for (const path of ['/x/../pins/', '/x/%2e%2e/pins/', '/unknown/'])
        assert.equal(await ask('POST', `${path}${cidV0}?dc=dc2`), 404)
      assert.deepEqual(targets, [`dc2 GET /pins/${cidV0}?local=true`])
    } finally {
      await here.stop()
    }
  })

  it('tells the other datacenter that it came through a proxy, but not from whom', async () => {
    const sent: unknown[] = []
    const datacenters = {
      async request(_name: string, { headers }: { headers: unknown }) {
        sent.push(headers)
      }
    } as unknown as HttpDatacenters
    for (const headers of [{}, { 'x-forwarded-for': '203.0.113.1', te: 'trailers' }])
      await askDatacenter(datacenters, 'dc2', { headers } as IncomingMessage, new EventEmitter() as ServerResponse)
    const role = { 'x-quorate-role': 'admin' }
    assert.deepEqual(sent, [role, { ...role, te: 'trailers', via: '1.1 quorate' }])
  })

  it('has the role of its sender there, and at most that of its datacenter', async () => {
    const datacenters = { request: async (_name: string, asked: IncomingMessage) => void sent.push(asked) }
    const sent: IncomingMessage[] = []
    for (const role of ['pin', 'admin'] as const) {
      const asked = { headers: { 'x-quorate-role': 'admin' } } as unknown as IncomingMessage
      rememberSender(asked, { name: 'token ci', role })
      await askDatacenter(datacenters as unknown as HttpDatacenters, 'dc2', asked, new EventEmitter() as ServerResponse)
    }
    assert.deepEqual(
      sent.map((asked) => roleOfPassedOn(asked, 'admin')),
      ['pin', 'admin']
    )
    assert.deepEqual(
      sent.map((asked) => roleOfPassedOn(asked, 'read')),
      ['read', 'read']
    )
  })

  it('ends when the access token of the client is revoked', async () => {
    const source = new PassThrough()
    const body = new PassThrough()
    let passedOn: Readable | undefined
    const datacenters = {
      local: 'dc1',
      async request(_name: string, _asked: unknown, sent: Readable) {
        passedOn = sent
        return Object.assign(source, { headers: {}, statusCode: 200, trailers: {} })
      }
    } as unknown as HttpDatacenters
    const headers = { 'transfer-encoding': 'chunked' }
    const asked = Object.assign(body, { url: '/pins?dc=dc2', method: 'POST', headers }) as unknown as IncomingMessage
    let isValid = true
    rememberSender(asked, { name: 'token ci', role: 'pin', hasValidToken: () => isValid })
    const received = new PassThrough()
    const nothing = (): void => undefined
    const response = Object.assign(received, { writeHead: nothing, flushHeaders: nothing, addTrailers: nothing })
    const send = await askDatacenter(datacenters, 'dc2', asked, response as unknown as ServerResponse)
    const sent = send({})
    body.write('first request')
    source.write('first answer')
    assert.equal(String((await once(passedOn!, 'data'))[0]), 'first request')
    assert.equal(String((await once(received, 'data'))[0]), 'first answer')
    isValid = false
    const refused = once(passedOn!, 'error')
    body.write('second request')
    source.write('second answer')
    assert.equal((await refused)[0].code, 'unauthorized')
    await sent
    assert.equal(received.destroyed && source.destroyed, true)
    assert.equal(received.read(), null)
  })

  it('finds a free stream while many others wait for changes there', async () => {
    const datacenters = { local: 'dc1', request: async () => ({}) } as unknown as HttpDatacenters
    const responses: EventEmitter[] = []
    const ask = async (url: string): Promise<void> => {
      const response = new EventEmitter()
      await askDatacenter(datacenters, 'dc2', { url, headers: {} } as IncomingMessage, response as ServerResponse)
      responses.push(response)
    }
    for (let at = 0; at < 24; at++) {
      await ask('/events?dc=dc2')
      await ask('/v1/catalog/nodes?dc=dc2&index=1')
    }
    await assert.rejects(ask('/events?dc=dc2'), { code: 'too-many-streams' })
    await ask('/pins?dc=dc2')
    responses[0]!.emit('close')
    await ask('/events?dc=dc2')
  })

  it('keeps its path and its other parameters', () => {
    assert.equal(withDatacenter('/pins/ipfs/../a%2Fb?dc=dc2&name=x', 'dc3'), '/pins/ipfs/../a%2Fb?name=x&dc=dc3')
    assert.equal(withDatacenter('/pins?dc=dc2', ''), '/pins')
  })
})
