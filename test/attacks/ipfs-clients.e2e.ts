/** What web pages and malformed requests can do to the Pinning Service API, the IPFS proxy and the gateway of a running peer. */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { Agent, request as httpRequest, type IncomingMessage } from 'node:http'
import { after, before, describe, it } from 'node:test'
import { absentCid, allocationsOf } from '../e2e/support/content.ts'
import { cleanUp, type Daemon, freePort, initPeers } from '../e2e/support/daemon.ts'
import { Random } from '../nemesis/random.ts'
import { words } from './support/generated-requests.ts'

/** `QUORATE_GENERATED_REQUESTS=100000` makes the long run, `QUORATE_SEED` another one. */
const GENERATED_REQUESTS = Number(process.env.QUORATE_GENERATED_REQUESTS ?? 1_000)
const SEED = Number(process.env.QUORATE_SEED ?? 1)
const ANSWER_LIMIT_MS = 20_000

/** Each `*` is replaced by a word. */
const paths = {
  pinning: [
    '/pins',
    '/pins/*',
    '/pins?cid=*',
    '/pins?name=*&match=*',
    '/pins?before=*&limit=*',
    '/pins?meta=*&status=*',
    '/*'
  ],
  proxy: [
    ...[
      'pin/add?timeout=300ms&arg=*',
      'pin/rm?arg=*',
      'pin/ls?arg=*',
      'pin/ls?type=*&stream=*',
      'pin/update?timeout=300ms&arg=*&arg=*',
      'pin/add/*?timeout=300ms'
    ],
    ...['cat?arg=*&offset=*&length=*', 'ls?arg=*', 'refs?arg=*&recursive=*', 'block/get?arg=*', 'block/put?mhtype=*'],
    ...['add?chunker=*&hash=*', 'dag/export?arg=*', 'dag/import', 'resolve?arg=*', 'id', 'repo/stat', '*']
  ].map((path) => `/api/v0/${path}`),
  gateway: ['/ipfs/*', '/ipfs/*/*', '/ipfs/*?format=*', '/ipfs/*?format=car&dag-scope=*', '/ipns/*', '/*']
}

describe('a peer that serves clients of IPFS', () => {
  let daemons: readonly Daemon[] = []
  let daemon: Daemon
  const urls = { pinning: '', proxy: '', gateway: '' }
  const agent = new Agent({ keepAlive: true })

  before(async () => {
    const [pinning, proxy, gateway] = [await freePort(), await freePort(), await freePort()]
    daemons = await initPeers(1, {
      env: {
        CLUSTER_PINSVCAPI_HTTPLISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${pinning}`,
        CLUSTER_IPFSPROXY_LISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${proxy}`,
        CLUSTER_GATEWAY_HTTPLISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${gateway}`,
        CLUSTER_EMBEDDED_IPFSREQUESTTIMEOUT: '300ms'
      }
    })
    Object.assign(urls, {
      pinning: `http://127.0.0.1:${pinning}`,
      proxy: `http://127.0.0.1:${proxy}`,
      gateway: `http://127.0.0.1:${gateway}`
    })
    daemon = daemons[0]!
    await daemon.start().ready()
  })
  after(async () => {
    agent.destroy()
    await cleanUp(daemons)
  })

  async function ask(url: string, path: string, method: string, headers: Record<string, string> = {}, body = '') {
    const signal = AbortSignal.timeout(ANSWER_LIMIT_MS)
    const request = httpRequest(url, { method, path, agent, headers, signal })
    request.end(body)
    const [response] = (await once(request, 'response')) as [IncomingMessage]
    let text = ''
    for await (const chunk of response) text += chunk
    return { status: response.statusCode ?? 0, text }
  }

  it('does not pin or unpin for a web page that the operator visits', async () => {
    const cid = absentCid()
    await daemon.client.pin(cid)
    const other = absentCid()
    const attempts: [string, string, string, string][] = [
      [urls.pinning, '/pins', 'POST', JSON.stringify({ cid: other })],
      [urls.pinning, `/pins/${cid}`, 'DELETE', ''],
      [urls.proxy, `/api/v0/pin/add?arg=${other}`, 'POST', ''],
      [urls.proxy, `/api/v0/pin/rm?arg=${cid}`, 'POST', '']
    ]
    for (const [url, path, method, body] of attempts) {
      for (const headers of [{ Origin: 'http://attacker.example' }, { Host: 'attacker.example' }]) {
        const { status } = await ask(url, path, method, headers, body)
        assert.equal(status, 403, `${method} ${path} with ${JSON.stringify(headers)}`)
      }
    }
    // A link in a page needs no permission of the browser.
    assert.equal((await ask(urls.proxy, `/api/v0/pin/rm?arg=${cid}`, 'GET')).status, 405)
    const cids = await allocationsOf(daemon)
    assert.ok(cids.has(cid) && !cids.has(other))
  })

  it('has no API at the gateway, where pages from IPFS run', async () => {
    for (const path of ['/pins', '/id', '/api/v0/id', '/allocations'])
      assert.equal((await ask(urls.gateway, path, 'GET')).status, 404, path)
    assert.equal((await ask(urls.gateway, `/pins/${absentCid()}`, 'POST')).status, 404)
  })

  it(`answers ${GENERATED_REQUESTS} malformed requests, and fails on none`, async (t) => {
    t.diagnostic(`seed ${SEED}`)
    const random = new Random(SEED)
    const values = [...words.cid, ...words.nonsense].map((word) => word.replace(/[^\x21-\x7e]/gu, encodeURIComponent))
    for (let count = 0; count < GENERATED_REQUESTS; count++) {
      const name = random.pick(['pinning', 'proxy', 'gateway'] as const)
      const path = random.pick(paths[name]).replaceAll('*', () => random.pick(values))
      const method = random.pick(['GET', 'POST', 'POST', 'PUT', 'DELETE', 'HEAD'])
      const body = method === 'POST' ? random.pick(['', '{', '{"cid":1}', '[]', '{"cid":"x","origins":{}}', '\0']) : ''
      const type = random.pick(['application/json', 'multipart/form-data; boundary=b', 'text/plain'])
      const { status } = await ask(urls[name], path, method, { 'Content-Type': type }, body).catch((cause) => {
        throw new Error(`${name}: no answer to ${method} ${path.slice(0, 200)} with ${type} ${body}`, { cause })
      })
      assert.ok(status >= 200, `${method} ${path.slice(0, 200)}: ${status}`)
    }
    assert.doesNotMatch(daemon.log, /a request failed/)
    await daemon.client.pin(absentCid())
  })
})
