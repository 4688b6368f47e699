import assert from 'node:assert/strict'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { it } from 'node:test'
import { temporaryFolder } from '../../config/test/temporary-folder.ts'
import { ApiServer } from '../../service/test/api/rest/api-server.ts'
import { rememberSender } from '../src/authenticate.ts'
import { RateLimit } from '../src/rate-limit.ts'

/** How many of 100 requests pass. */
const passing = (limit: RateLimit, ...request: Parameters<RateLimit['take']>): number =>
  Array.from({ length: 100 }, () => limit.take(...request)).filter((refusal) => refusal === undefined).length

it('allows a burst, then the rate, and saves up no more than the burst', () => {
  const limit = new RateLimit({ rateLimit: 10, rateLimitBurst: 30 })
  const counts = [0, 99, 100, 1100, 60_000].map((nowMs) => passing(limit, '10.0.0.1', undefined, nowMs))
  assert.deepEqual(counts, [30, 0, 1, 10, 30])
  assert.equal(passing(new RateLimit({ rateLimit: 0, rateLimitBurst: 5 }), '10.0.0.1'), 100)
})

it('counts each token, user, IPv4 address and IPv6 network by itself', () => {
  const limit = new RateLimit({ rateLimit: 2, rateLimitBurst: 0 })
  const count = (address: string, sender?: object): number => passing(limit, address, sender, 0)
  assert.deepEqual([count('10.0.0.1', { user: 'ada' }), count('10.0.0.2', { user: 'ada' })], [2, 0])
  assert.deepEqual([count('10.0.0.1'), count('10.0.0.2')], [2, 2])
  assert.deepEqual([count('10.0.0.1', { tokenId: 'a' }), count('10.0.0.3', { tokenId: 'a' })], [2, 0])
  const networks = ['2001:db8::1', '2001:db8::a:b:c:d', '2001:db8::1:a:b:c:d', '2001:db8:0:1::', '::1']
  assert.deepEqual(
    networks.map((address) => count(address)),
    [2, 0, 2, 0, 2]
  )
})

it('forgets the address that was silent longest when its table is full, and no token', () => {
  const limit = new RateLimit({ rateLimit: 1, rateLimitBurst: 0 }, 2)
  assert.equal(passing(limit, '10.0.0.1', { tokenId: 'a' }, 0), 1)
  const counts = [1, 2, 1, 3, 1, 2].map((host) => passing(limit, `10.0.0.${host}`, undefined, 0))
  assert.deepEqual(counts, [1, 1, 0, 1, 0, 1])
  assert.equal(passing(limit, '10.0.0.1', { tokenId: 'a' }, 0), 0)
})

it('answers 429 to wrong passwords, and then to the right one from that address', async (context) => {
  context.mock.method(performance, 'now', () => 0)
  await using server = await ApiServer.start({}, { rateLimit: 2, basicAuthCredentials: { ada: 'right' } })
  const ask = (auth: string, at: number) =>
    server.ask('GET', '/id', { auth, headers: { 'X-Forwarded-For': `10.0.0.${at}` } })
  assert.deepEqual([(await ask('ada:a', 1)).status, (await ask('bob:b', 2)).status], [401, 401])
  const [wrong, right] = [await ask('ada:c', 3), await ask('ada:right', 4)]
  assert.deepEqual([right.status, right.headers['retry-after'], right.body], [429, '1', wrong.body])
  await assert.rejects(server.client().id(), { code: 'rate-limited', status: 429, retryAfterMs: 1000 })
})

it('keeps refused requests of strangers out of the audit log', async (context) => {
  context.mock.method(performance, 'now', () => 0)
  const auditLogFile = join(await temporaryFolder(context), 'audit.log')
  await using server = await ApiServer.start({}, { rateLimit: 1, anonymousRole: 'none', auditLogFile })
  for (const status of [401, 429, 429]) assert.equal((await server.ask('POST', '/ipfs/gc')).status, status)
  assert.equal(existsSync(auditLogFile), false)
})

it('does not limit the servers of other datacenters', async (context) => {
  await using server = await ApiServer.start({}, { rateLimit: 1 })
  const inside = createServer((request, response) => {
    rememberSender(request, { name: "datacenter 'far'", role: 'read', datacenter: 'far' })
    server.api.answer(request, response)
  })
  await once(inside.listen(0, '127.0.0.1'), 'listening')
  context.after(() => inside.close().closeAllConnections())
  const { port } = inside.address() as AddressInfo
  for (let count = 0; count < 5; count++) assert.equal((await server.ask('GET', '/id', { port })).status, 200)
})

it('a client that may wait sends the request again, with its body', async () => {
  const [bodies, statuses] = [[] as string[], [429, 400]]
  await using server = await ApiServer.start()
  const fetch = async (_url: string, init: RequestInit): Promise<Response> => {
    bodies.push(await (init.body as Blob).text())
    return new Response('', { status: statuses.shift()!, headers: { 'Retry-After': '1' } })
  }
  await assert.rejects(server.client({ fetch, rateLimitWaitMs: 2000 }).tokenCreate({ role: 'pin' }), { status: 400 })
  assert.match(bodies[0]!, /"pin"/)
  assert.deepEqual(bodies, [bodies[0], bodies[0]])
})
