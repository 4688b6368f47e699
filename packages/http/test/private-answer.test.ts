/** Answers behind credentials. `test/e2e/web/gateway-strangers.e2e.ts` puts a real cache in front of them. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { serveFiles } from '../../gateway/test/gateway-server.ts'
import { ApiServer } from '../../service/test/api/rest/api-server.ts'

const basicAuthCredentials = { ann: 'secret' }
const credentials = { Authorization: `Basic ${btoa('ann:secret')}` }
const files = [{ path: 'top/a.txt', content: 'small' }]

it('every answer of a gateway with passwords is private', async (t) => {
  const { get, root, names, stop } = await serveFiles(files, {}, { basicAuthCredentials })
  t.after(stop)
  names.set('example.org', { root, segments: [], ttlMs: 5000 })
  const rests = ['/', '/a.txt', '/a.txt', '?format=raw', '?format=car', '?format=tar']
  for (const path of [...rests.map((rest) => `/ipfs/${root}${rest}`), '/ipns/example.org/a.txt'])
    for (const [method, more] of [
      ['GET'],
      ['HEAD'],
      ['GET', { Range: 'bytes=1-' }],
      ['GET', { 'If-None-Match': '*' }]
    ] as const) {
      const { headers } = await get(path, { ...credentials, ...more }, method)
      assert.match(headers['cache-control']!, /^private, max-age=\d+(?!.*public)/, `${method} ${path}`)
    }
  const moved = await get(`/ipfs/${root}`, credentials)
  assert.deepEqual([moved.status, moved.headers['cache-control']], [301, 'private'])
  assert.equal((await get(`/ipfs/${root}/none`, credentials)).headers['cache-control'], 'private, no-store')
})

it('a kept answer stays public for readers without credentials', async (t) => {
  const { get, root, stop } = await serveFiles(files, {}, { basicAuthCredentials, anonymousRole: 'read' })
  t.after(stop)
  for (const [sent, scope] of [
    [credentials, 'private'],
    [{}, 'public'],
    [credentials, 'private']
  ] as const)
    assert.equal(
      (await get(`/ipfs/${root}/a.txt`, sent)).headers['cache-control'],
      `${scope}, max-age=29030400, immutable`
    )
})

it('a configured Cache-Control keeps only what it says to the client', async () => {
  for (const [configured, sent] of [
    [['Public,s-maxage=9', 'max-age=5'], 'private, max-age=5'],
    [['private="a, b", no-cache'], 'private, no-cache'],
    [['no-store'], 'private, no-store']
  ] as const) {
    await using server = await ApiServer.start({}, { basicAuthCredentials, headers: { 'Cache-Control': configured } })
    assert.equal((await server.ask('GET', '/id', { headers: credentials })).headers['cache-control'], sent)
  }
})
