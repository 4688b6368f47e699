import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { readFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import { createServer as createTlsServer } from 'node:https'
import { join } from 'node:path'
import { describe, it, type TestContext } from 'node:test'
import { getCACertificates, setDefaultCACertificates } from 'node:tls'
import { inspect, promisify } from 'node:util'
import * as fc from 'fast-check'
import { openTarget } from '../../src/targets/open-target.ts'
import type { TargetOptions } from '../../src/targets/options.ts'
import { proxyFor } from '../../src/targets/s3/proxy.ts'
import { credentials, listen, MockBucket } from '../support/mock-bucket.ts'
import { startProxy } from '../support/test-proxy.ts'
import { signal, temporaryFolder, textIn } from './target-suite.ts'

const open = (endpoint: string, env: Record<string, string>, more: TargetOptions = {}) =>
  openTarget(`s3:${endpoint}/bucket`, { ...credentials, create: true, unencrypted: true, retryForMs: 0, env, ...more })

/** For `localhost`, and trusted until the test ends. */
async function certificate(t: TestContext): Promise<{ cert: string; key: string }> {
  const folder = await temporaryFolder(t)
  const words = 'req -x509 -newkey ed25519 -nodes -days 2 -subj /CN=localhost -out cert -keyout key'
  await promisify(execFile)('openssl', words.split(' '), { cwd: folder })
  const [cert, key] = [await readFile(join(folder, 'cert'), 'utf8'), await readFile(join(folder, 'key'), 'utf8')]
  const before = getCACertificates()
  setDefaultCACertificates([cert])
  t.after(() => setDefaultCACertificates(before))
  return { cert, key }
}

describe('the choice of a proxy', () => {
  const hostOf = (url: string, env: Record<string, string>) => proxyFor(new URL(url), env)?.url.host

  it('follows the scheme, and prefers the variable in lower case', () => {
    const env = { HTTPS_PROXY: 'a:1', https_proxy: ' http://b:2/\r', HTTP_PROXY: 'c:3', http_proxy: '' }
    assert.deepEqual([hostOf('https://s3.test', env), hostOf('http://s3.test', env)], ['b:2', 'c:3'])
    assert.equal(hostOf('https://s3.test', { HTTP_PROXY: 'c:3' }), undefined)
  })

  it('leaves out the domains, addresses and subnets of NO_PROXY', () => {
    for (const [host, matching, others] of [
      [
        'a.s3.test',
        '* s3.test .s3.test *.S3.test a.s3.test. s3.test:443',
        '3.test s3.test:80 b.a.s3.test . 10.0.0.0/8'
      ],
      ['10.1.2.3:9000', '10.1.2.3 10.1.2.3:9000 10.0.0.0/8', '2.3 10.1.2.3:443 10.2.0.0/16 10.0.0.0/99 ::/0'],
      ['[fd00::1]', 'fd00::1 [fd00:0::1] [fd00::1]:443 fd00::/8', '::1 [fd00::1]:80']
    ] as const) {
      const isDirect = (entry: string): boolean =>
        hostOf(`https://${host}`, { HTTPS_PROXY: 'p:1', no_proxy: `other, ${entry},` }) === undefined
      assert.deepEqual(`${matching} ${others}`.split(' ').filter(isDirect), matching.split(' '))
    }
  })

  it('takes any text in NO_PROXY', async () => {
    const entries = fc.string({ unit: fc.constantFrom('10.1.2.3', '::', '1', '/', ':', '[', ']', '%', '.', '*', ',') })
    const hosts = fc.constantFrom('s3.test', '10.1.2.3', '[::1]')
    await fc.assert(
      fc.property(hosts, entries, (host, NO_PROXY) => void hostOf(`http://${host}`, { HTTP_PROXY: 'p', NO_PROXY })),
      { numRuns: 2000 }
    )
  })

  it('refuses an invalid proxy without showing it', () => {
    for (const HTTPS_PROXY of ['socks5://u:hidden@p', 'http://hidden:12#3@p', 'http://u:hidden/@p', 'http://u:hidden@'])
      assert.throws(
        () => hostOf('https://s3.test', { HTTPS_PROXY }),
        (error) => /HTTPS_PROXY must be/.test(inspect(error)) && !inspect(error).includes('hidden')
      )
  })
})

describe('a bucket behind a proxy', () => {
  it('is reached through one tunnel, in which its certificate is checked', async (t) => {
    const bucket = new MockBucket()
    const port = await listen(t, createTlsServer(await certificate(t), bucket.listener))
    const proxy = await startProxy(t, port)
    await using target = await open(`https://localhost:${port}`, { HTTPS_PROXY: proxy.url })
    await target.put('a', [Buffer.alloc(200_000, 'a')], signal)
    assert.equal(await textIn(target, 'a'), 'a'.repeat(200_000))
    assert.deepEqual(proxy.seen, [`CONNECT localhost:${port}`])
    assert.ok(bucket.requests.every(({ headers }) => headers['proxy-authorization'] === undefined))
    await assert.rejects(open(`https://127.0.0.1:${port}`, { HTTPS_PROXY: proxy.url }), /certificate .* is not trusted/)
  })

  it('is reached with HTTP, and directly with NO_PROXY', async (t) => {
    const bucket = new MockBucket()
    const port = await listen(t, createServer(bucket.listener))
    const proxy = await startProxy(t, port)
    await using direct = await open(`http://127.0.0.1:${port}`, { HTTP_PROXY: proxy.url, NO_PROXY: '127.0.0.1' })
    await direct.put('é a', [Buffer.from('text')], signal)
    assert.deepEqual(proxy.seen, [])
    await using target = await open(`http://127.0.0.1:${port}`, { http_proxy: proxy.url })
    await target.put('large', [Buffer.alloc(200_000, 'a')], signal)
    assert.equal(proxy.seen.at(-1), `PUT http://127.0.0.1:${port}/bucket/large`)
    assert.equal(await textIn(target, 'é a'), 'text')
    assert.equal(proxy.seen.at(-1), `GET http://127.0.0.1:${port}/bucket/%C3%A9%20a`)
    assert.equal(bucket.requests.at(-1)?.headers.host, `127.0.0.1:${port}`)
  })

  it('is reached through a proxy that speaks HTTPS', async (t) => {
    const bucket = new MockBucket()
    const port = await listen(t, createTlsServer(await certificate(t), bucket.listener))
    await using _target = await open(`http://127.0.0.1:${port}`, { HTTP_PROXY: `https://localhost:${port}` })
    assert.match(bucket.requests[0]?.url ?? '', /^http:\/\/127/)
  })

  it('blames the proxy for its failures, without its password', async (t) => {
    const closed = createServer()
    const port = await listen(t, closed)
    const wrong = (await startProxy(t, port)).url.replace('user:', 'user:hidden')
    closed.close()
    for (const scheme of ['http', 'https']) {
      for (const [url, reason] of [
        [wrong, 'needs another user or password (407)'],
        [`user:hidden@127.0.0.1:${port}`, 'is unreachable: it refuses the connection']
      ] as const) {
        const endpoint = `${scheme}://127.0.0.1:${port}`
        const message = `cannot list the files of s3:${endpoint}/bucket: the proxy in ${scheme}_proxy ${reason}`
        await assert.rejects(open(endpoint, { [`${scheme}_proxy`]: url }), { message })
      }
    }
  })

  it('closes the connection to a silent proxy after the time limit, and at an abort', async (t) => {
    const server = createServer()
    const port = await listen(t, server)
    const [endpoint, env] = [`https://127.0.0.1:${port}`, { HTTPS_PROXY: `127.0.0.1:${port}` }]
    const controller = new AbortController()
    const aborted = assert.rejects(open(endpoint, env, { signal: controller.signal }), { message: 'stop' })
    const [, socket] = await once(server, 'connect')
    controller.abort(new Error('stop'))
    await Promise.all([aborted, once(socket.resume(), 'end')])
    socket.destroy()
    server.on('connect', (_, silent) => silent.resume().on('end', () => silent.destroy()))
    await assert.rejects(open(endpoint, env, { silenceMs: 20 }), /HTTPS_PROXY is unreachable: it was silent/)
    server.on('connect', (_, opened) => opened.write('HTTP/1.1 200 Open\r\n\r\n'))
    await assert.rejects(open(endpoint, env, { silenceMs: 200 }), /it was silent/)
  })
})
