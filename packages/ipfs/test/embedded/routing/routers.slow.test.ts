import assert from 'node:assert/strict'
import type { RequestListener } from 'node:http'
import { describe, it, type TestContext } from 'node:test'
import { CID } from 'multiformats/cid'
import { until } from '../../../../base/test/until.ts'
import { Router } from '../../../src/embedded/routing/routers.ts'
import { AddressGuard } from '../../../src/embedded/transport/address-guard.ts'
import { GuardedHttp } from '../../../src/embedded/transport/guarded-http.ts'
import { collect, randomBlock } from '../../blocks.ts'
import { serve } from './public-fixtures.ts'

const cid = CID.parse(randomBlock().cid)

async function startRouter(t: TestContext, listener: RequestListener) {
  const server = { lookups: 0, listener }
  const { url } = await serve(t, (request, response) => {
    if (request.url?.includes(cid.toString())) server.lookups++
    server.listener(request, response)
  })
  const http = new GuardedHttp(new AddressGuard([]))
  const router = new Router(url, http)
  t.after(() => {
    router.stop()
    http.close()
  })
  router.start()
  return { router, server, find: () => collect(router.providers(cid, t.signal)) }
}

describe('Router', { timeout: 60_000, concurrency: true }, () => {
  it('ends the requests to a router that hangs, sends no more, and uses it again when it answers', async (t) => {
    const { router, server, find } = await startRouter(t, () => undefined)
    await assert.rejects(find(), /did not answer in time/)
    assert.equal(router.problem, 'did not answer in time')
    await assert.rejects(router.putRecord(cid, Uint8Array.of(1), t.signal), /did not answer in time/)
    assert.equal(server.lookups, 1)
    server.listener = (_request, response) => response.end()
    await until(() => router.problem === undefined)
    assert.deepEqual(await find(), [])
  })

  it('sends only probes to a router that limits the rate', async (t) => {
    const { router, server, find } = await startRouter(t, (_request, response) => response.writeHead(429).end())
    await until(() => router.problem === 'answered with status 429')
    await assert.rejects(find(), /status 429/)
    assert.equal(server.lookups, 0)
  })

  it('names a router that fails quickly, and still asks it', async (t) => {
    const { router, server, find } = await startRouter(t, (_request, response) => response.writeHead(500).end())
    await until(() => router.problem === 'answered with status 500')
    server.listener = (_request, response) => response.writeHead(404).end()
    assert.deepEqual(await find(), [])
  })
})
