/** Roles, access tokens and JSON Web Tokens, tested with the REST API. */

import assert from 'node:assert/strict'
import { createHmac } from 'node:crypto'
import { once } from 'node:events'
import { type IncomingMessage, request } from 'node:http'
import { describe, it } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { type AccessRole, accessRoles, routes } from '@quorate/client/api'
import type { ClusterEvents, StoredToken } from '@quorate/ports'
import type { HttpApiSection } from '../../config/src/sections/api.ts'
import { clusterTokens } from '../../service/src/cluster/access/cluster-tokens.ts'
import {
  ApiServer,
  cidV0,
  collect,
  examplePin,
  type PeerOverrides,
  peerA
} from '../../service/test/api/rest/api-server.ts'
import { memoryTokens } from '../../service/test/api/rest/memory-tokens.ts'
import type { AnonymousAccess } from '../src/authenticate.ts'

const start = (config: Partial<HttpApiSection> = {}, tokens = memoryTokens()): Promise<ApiServer> =>
  ApiServer.start({}, config, undefined, undefined, tokens)

const bearer = (token: string) => ({ headers: { Authorization: `Bearer ${token}` } })
const basic = (text: string) => ({ headers: { Authorization: `Basic ${Buffer.from(text).toString('base64')}` } })

describe('access to an API', () => {
  it('needs the role of the route, for every route', async () => {
    const tokens = memoryTokens()
    await using server = await start({ anonymousRole: 'none' }, tokens)
    const texts = new Map<AccessRole, string>()
    for (const role of accessRoles)
      texts.set(role, (await tokens.create({ name: role, role, expireAtMs: undefined })).token)
    let refused = 0
    for (const { method, path, role } of Object.values(routes)) {
      const target = path.replace(':cid', cidV0).replace(':peer', peerA).replace(':name', 'x').replace('*', cidV0)
      if (role === 'none' || path.startsWith('/agent')) continue
      assert.equal((await server.ask(method, target)).status, 401, target)
      for (const lower of accessRoles.slice(0, accessRoles.indexOf(role))) {
        const answer = await server.ask(method, target, bearer(texts.get(lower)!))
        assert.equal(answer.status, 403, `${method} ${target} as ${lower}`)
        assert.match(answer.body, new RegExp(`needs the role ${role}, but token ${lower} has the role ${lower}`))
        refused++
      }
    }
    assert.ok(refused > 20, String(refused))
    assert.deepEqual(server.calls, [])
    assert.equal((await server.ask('GET', '/id', bearer(texts.get('read')!))).status, 200)
    assert.equal((await server.ask('POST', `/pins/${cidV0}`, bearer(texts.get('pin')!))).status, 200)
    assert.equal((await server.ask('DELETE', `/peers/${peerA}`, bearer(texts.get('admin')!))).status, 204)
  })

  it('follows the policy of the cluster while the API is open', async () => {
    let access: AnonymousAccess = 'starting'
    const tokens = memoryTokens()
    const section = { anonymousRole: 'admin', anonymousAccess: () => access } as const
    await using server = await start(section, tokens)
    const { token } = await tokens.create({ name: 'a', role: 'read', expireAtMs: undefined })
    const callers = [{}, { headers: { 'X-Forwarded-For': '192.0.2.1' } }, bearer(token)]
    const expected = {
      starting: [200, 503, 200],
      local: [200, 401, 200],
      closed: [401, 401, 200],
      open: [200, 200, 200]
    }
    for (const [name, statuses] of Object.entries(expected)) {
      access = name as AnonymousAccess
      const answers = await Promise.all(callers.map((caller) => server.ask('GET', '/id', caller)))
      assert.deepEqual(
        answers.map(({ status }) => status),
        statuses,
        name
      )
    }
  })

  it('ends when a token is revoked or expires', async () => {
    const tokens = memoryTokens()
    await using server = await start({}, tokens)
    const client = server.client()
    const created = await client.tokenCreate({ role: 'read', name: 'ci' })
    const reader = server.client({ token: created.token })
    assert.equal((await reader.id()).id, peerA)
    // Without credentials this process is an admin here, and a token still has only its own role.
    await assert.rejects(reader.tokenRevoke(created.id), { code: 'role-missing' })
    const listed = await collect(client.tokens())
    assert.deepEqual(
      listed.map(({ id, name, role }) => ({ id, name, role })),
      [{ id: created.id, name: 'ci', role: 'read' }]
    )
    assert.ok(!JSON.stringify(listed).includes(created.token))
    await client.tokenRevoke(created.id)
    await assert.rejects(reader.id(), { code: 'unauthorized', message: 'unauthorized: invalid token' })
    await assert.rejects(client.tokenRevoke(created.id), { code: 'token-not-found' })

    const short = await client.tokenCreate({ role: 'read', expireAtMs: Date.now() + 50 })
    while (Date.now() <= short.expireAtMs!) await new Promise(setImmediate)
    await assert.rejects(server.client({ token: short.token }).id(), /the token expired at/)
    await assert.rejects(client.tokenCreate({ role: 'read', expireAtMs: 1 }), { code: 'bad-request' })
  })

  it('can be tried again while a peer does not know the tokens yet', async () => {
    const { token } = await memoryTokens().create({ name: '', role: 'read', expireAtMs: undefined })
    const nothing = async (): Promise<void> => undefined
    const unknown = clusterTokens({ records: () => undefined, create: nothing, revoke: nothing })
    await using server = await start({ anonymousRole: 'none' }, unknown)
    await assert.rejects(server.client({ token }).id(), { code: 'not-ready', status: 503 })
    await assert.rejects(server.client().id(), { code: 'unauthorized' })
  })

  it('ends for a stream of events, too', async () => {
    const tokens = memoryTokens()
    const revoked = Promise.withResolvers<void>()
    const event = { type: 'leader', data: '{"type":"leader"}', index: undefined } as const
    const events: ClusterEvents = {
      async *follow() {
        yield [event]
        await revoked.promise
        yield [event]
      }
    }
    await using server = await ApiServer.start({}, {}, undefined, undefined, tokens, events)
    const client = server.client()
    const { id, token } = await client.tokenCreate({ role: 'read' })
    const stream = server.client({ token }).events()
    assert.equal((await stream.next()).done, false)
    await client.tokenRevoke(id)
    revoked.resolve()
    await assert.rejects(stream.next(), { code: 'unauthorized' })
  })

  it('ends for a stream of pins, too', async () => {
    const tokens = memoryTokens()
    await using server = await start({}, tokens)
    const { id, token } = await tokens.create({ name: '', role: 'pin', expireAtMs: undefined })
    const headers = { Authorization: `Bearer ${token}`, 'Content-Type': 'application/x-ndjson' }
    const sent = request(`${server.baseUrl}/pins`, { method: 'POST', headers })
    sent.write(`{"cid":"${cidV0}"}\n`)
    const [answer] = (await once(sent, 'response')) as [IncomingMessage]
    let text = String((await once(answer, 'data'))[0])
    await tokens.revoke(id)
    sent.end(`{"cid":"${cidV0}"}\n`)
    for await (const part of answer) text += part
    assert.equal(text.trim().split('\n').length, 1, text)
    assert.match(answer.trailers['x-stream-error'] ?? '', /invalid token/)
  })

  it('ends a write that waits, when its token is revoked or expires', async (t) => {
    const tokens = memoryTokens()
    let began = Promise.withResolvers<void>()
    const pinPath: PeerOverrides['pinPath'] = async (_path, _options, call) => {
      began.resolve()
      return await delay(5_000, examplePin, call)
    }
    await using server = await ApiServer.start({ pinPath }, {}, undefined, undefined, tokens)
    const pin = (token: string) => server.ask('POST', `/pins/ipfs/${cidV0}/slow`, bearer(token))
    const revoked = await tokens.create({ name: '', role: 'pin', expireAtMs: undefined })
    const first = pin(revoked.token)
    await began.promise
    await tokens.revoke(revoked.id)
    assert.equal((await first).status, 401)

    // The clock stands still, so that the token is valid when the request arrives.
    t.mock.timers.enable({ apis: ['Date'], now: Date.now() })
    began = Promise.withResolvers()
    const second = pin((await tokens.create({ name: '', role: 'pin', expireAtMs: Date.now() + 20 })).token)
    await began.promise
    assert.equal((await second).status, 401)
    assert.deepEqual(server.errors, [])
  })

  it('asks the cluster about the token after the last byte of an upload, and not without a token', async () => {
    const records = new Map<string, StoredToken>()
    let [asked, pinned] = [0, 0]
    const tokens = clusterTokens({
      records: () => records,
      create: async (record) => void records.set(record.id, record),
      revoke: () => assert.fail(),
      // Another peer has revoked it.
      refresh: async (id) => records.delete(id) && asked++
    })
    const add: PeerOverrides['add'] = async function* (entries) {
      await collect(entries)
      pinned++
      yield* []
    }
    await using server = await ApiServer.start({ add }, {}, undefined, undefined, tokens)
    const { token } = await tokens.create({ name: '', role: 'pin', expireAtMs: undefined })
    const body = '--b\r\nContent-Disposition: form-data; filename="a"\r\n\r\ntext\r\n--b--\r\n'
    const upload = (headers: object) =>
      server.ask('POST', '/add?stream-channels=false', {
        body,
        headers: { ...headers, 'Content-Type': 'multipart/form-data; boundary=b' }
      })
    assert.deepEqual([(await upload({})).status, asked, pinned], [200, 0, 1])
    assert.deepEqual([(await upload(bearer(token).headers)).status, asked, pinned], [401, 1, 1])
  })

  it('answers a token that revokes itself', async () => {
    const records = new Map<string, StoredToken>()
    const tokens = clusterTokens({
      records: () => records,
      create: async (record) => void records.set(record.id, record),
      async revoke(id, { signal }) {
        records.delete(id)
        tokens.changed()
        signal?.throwIfAborted()
      }
    })
    await using server = await start({}, tokens)
    const { id, token } = await tokens.create({ name: '', role: 'admin', expireAtMs: undefined })
    assert.equal((await server.ask('DELETE', `/tokens/${id}`, bearer(token))).status, 204)
  })

  it('takes a token as password, because browsers can only ask for one', async () => {
    const tokens = memoryTokens()
    await using server = await start({ anonymousRole: 'none' }, tokens)
    const { token } = await tokens.create({ name: '', role: 'read', expireAtMs: undefined })
    assert.equal((await server.ask('GET', '/id', basic(`anybody:${token}`))).status, 200)
    const last = token.at(-1) === 'A' ? 'B' : 'A'
    for (const wrong of [`${token.slice(0, -1)}${last}`, token.slice(0, -1), `${token}A`, token.toUpperCase()])
      assert.equal((await server.ask('GET', '/id', basic(`anybody:${wrong}`))).status, 401, wrong)
  })

  it('has the role that the configuration gives to a user', async () => {
    const users = { ada: 'a', bob: 'b' }
    await using server = await start({ basicAuthCredentials: users, basicAuthRoles: { bob: 'read' } })
    assert.equal((await server.ask('GET', '/id', basic('bob:b'))).status, 200)
    assert.equal((await server.ask('POST', `/pins/${cidV0}`, basic('bob:b'))).status, 403)
    assert.equal((await server.ask('POST', `/pins/${cidV0}`, basic('ada:a'))).status, 200)
  })

  it('can be read-only without credentials', async () => {
    await using server = await start({ basicAuthCredentials: { ada: 'a' }, anonymousRole: 'read' })
    assert.equal((await server.ask('GET', '/id')).status, 200)
    const refused = await server.ask('POST', `/pins/${cidV0}`)
    assert.equal(refused.status, 403)
    assert.match(refused.body, /needs the role pin, but requests without credentials have the role read/)
    assert.equal((await server.ask('GET', '/id', basic('ada:wrong'))).status, 401)
  })

  it('is possible with a JSON Web Token, as in IPFS Cluster', async () => {
    await using server = await start({
      basicAuthCredentials: { ada: 'secret', bob: 'b' },
      basicAuthRoles: { bob: 'read' }
    })
    const answer = await server.ask('POST', '/token', basic('bob:b'))
    assert.equal(answer.status, 200)
    const { token } = JSON.parse(answer.body)
    assert.equal(Buffer.from(token.split('.')[1], 'base64url').toString(), '{"iss":"bob"}')
    assert.equal((await server.ask('GET', '/id', bearer(token))).status, 200)
    assert.equal((await server.ask('POST', `/pins/${cidV0}`, bearer(token))).status, 403)
    assert.equal((await server.ask('POST', '/token', bearer(token))).body, answer.body)

    const part = (value: unknown) => Buffer.from(JSON.stringify(value)).toString('base64url')
    const make = (head: object, body: unknown, key = 'secret', hash = 'sha256') => {
      const text = `${part(head)}.${part(body)}`
      return `${text}.${createHmac(hash, key).update(text).digest('base64url')}`
    }
    assert.equal(token, make({ alg: 'HS256', typ: 'JWT' }, { iss: 'bob' }, 'b'))
    const now = Math.floor(Date.now() / 1000)
    const good = make({ alg: 'HS512' }, { iss: 'ada', exp: now + 60 }, 'secret', 'sha512')
    assert.equal((await server.ask('GET', '/id', bearer(good))).status, 200)
    const [head, body, signature] = good.split('.')
    for (const bad of [
      make({ alg: 'HS256' }, { iss: 'ada' }, 'b'),
      make({ alg: 'none' }, { iss: 'ada' }),
      make({ alg: 'constructor' }, { iss: 'ada' }),
      make({ alg: 'HS256' }, { iss: 'ada', exp: now - 1 }),
      make({ alg: 'HS256' }, { iss: 'ada', nbf: now + 60 }),
      make({ alg: 'HS256' }, { iss: 'ada', iat: now + 60 }),
      make({ alg: 'HS256' }, { iss: 'ada', exp: 'later' }),
      make({ alg: 'RS256' }, { iss: 'ada' }),
      make({ alg: 'HS256' }, { iss: ['ada'] }),
      make({ alg: 'HS256' }, { iss: 'nobody' }),
      make({ alg: 'HS256' }, { iss: '__proto__' }, ''),
      make({ alg: 'HS256' }, null),
      `${part({ alg: 'none' })}.${body}.`,
      `${head}.${body}.`,
      `${head}.${body}.${signature}.x`,
      `${head}.${part({ iss: 'bob' })}.${signature}`,
      '..',
      'x'
    ])
      assert.equal((await server.ask('GET', '/id', bearer(bad))).status, 401, bad)
  })
})
