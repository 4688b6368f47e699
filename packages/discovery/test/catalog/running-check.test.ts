import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, type RequestListener } from 'node:http'
import type { AddressInfo } from 'node:net'
import { it, type TestContext } from 'node:test'
import { readCheck } from '../../../config/src/services/read-definition.ts'
import { until } from '../../../service/test/cluster/consensus/fakes.ts'
import { runProbe } from '../../src/catalog/run-probe.ts'
import { RunningCheck } from '../../src/catalog/running-check.ts'

/** @returns the definition of a check that asks `listener` */
async function checkOf(context: TestContext, listener: RequestListener, keys: object) {
  const server = createServer(listener).listen(0, '127.0.0.1')
  context.after(() => server.close())
  await once(server, 'listening')
  const http = `http://127.0.0.1:${(server.address() as AddressInfo).port}/`
  const definition = readCheck({ name: 'web', http, interval: '1s', ...keys })
  assert.equal(definition.probe.type, 'http')
  return { ...definition, probe: { ...definition.probe, intervalMs: 1 } }
}

it('the first result sets the status, which then changes only after so many results in a row', async (context) => {
  const codes = [200, 500, 200, 500, 500, 500, 200, 500, 200, 200]
  const before: string[] = []
  const answer: RequestListener = (_request, response) => {
    response.writeHead(codes[before.length] ?? 500).end()
    before.push(check.current().status)
  }
  const keys = { success_before_passing: 2, failures_before_warning: 2, failures_before_critical: 3 }
  const ignore = () => undefined
  const check = new RunningCheck(await checkOf(context, answer, keys), { onResult: ignore, onCriticalTooLong: ignore })
  context.after(() => check.stop())
  await until(() => before.length > codes.length)
  assert.equal(
    before.slice(1, codes.length + 1).join(' '),
    'passing passing passing passing warning critical critical critical critical passing'
  )
})

it('an HTTP check that is redirected to another server marks its request as forwarded', async (context) => {
  const vias: unknown[] = []
  const answer: RequestListener = (request, response) => {
    vias.push(request.headers.via)
    response.end()
  }
  const other = await checkOf(context, answer, {})
  const Location = other.probe.url
  const redirect: RequestListener = (request, response) => {
    vias.push(request.headers.via)
    response.writeHead(307, { Location: request.url === '/' ? '/health' : Location }).end()
  }
  const { probe } = await checkOf(context, redirect, { method: 'PUT' })
  assert.equal((await runProbe(probe, context.signal)).status, 'passing')
  assert.deepEqual(vias, [undefined, undefined, '1.1 quorate'])
})

it('an HTTP check sends its method, headers and body, and follows redirects unless told not to', async (context) => {
  const seen: string[] = []
  const answer: RequestListener = (request, response) => {
    void request.toArray().then((body) => {
      seen.push(`${request.method} ${request.url} ${request.headers.host} ${body}`)
      response.writeHead(request.url === '/' ? 307 : 200, { Location: '/health' }).end()
    })
  }
  const statusOf = async (listener: RequestListener, keys: object) =>
    (await runProbe((await checkOf(context, listener, keys)).probe, context.signal)).status
  assert.equal(await statusOf(answer, { method: 'POST', header: { Host: ['web.example'] }, body: 'ping' }), 'passing')
  assert.deepEqual(seen, ['POST / web.example ping', 'POST /health web.example ping'])
  assert.equal(await statusOf(answer, { disable_redirects: true }), 'critical')
  assert.equal(await statusOf((_request, response) => response.writeHead(302, { Location: '/' }).end(), {}), 'critical')
})
