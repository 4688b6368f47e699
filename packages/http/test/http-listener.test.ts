/** The checks of the HTTP listener before a request reaches an endpoint, tested with the REST API. */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtemp, readdir, readFile, rm, stat } from 'node:fs/promises'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { ApiServer, cidV0, peerA } from '../../service/test/api/rest/api-server.ts'

describe('an HTTP listener', () => {
  const basic = (text: string): { headers: { Authorization: string } } => ({
    headers: { Authorization: `Basic ${Buffer.from(text).toString('base64')}` }
  })

  it('requires credentials except for /health and preflight requests', async () => {
    await using server = await ApiServer.start(
      {},
      { basicAuthCredentials: { ada: 'secret:word', empty: '', constructor_: 'x' } }
    )
    const none = await server.ask('GET', '/id')
    assert.equal(none.status, 401)
    assert.equal(
      none.headers['www-authenticate'],
      'Bearer realm="Restricted IPFS Cluster API", Basic realm="Restricted IPFS Cluster API"'
    )
    assert.deepEqual(JSON.parse(none.body), { code: 401, message: 'unauthorized: no auth provided' })
    for (const wrong of ['ada:secret', 'ada:', 'bob:secret:word', 'empty:', ':', '', '__proto__:x', 'constructor:x']) {
      const answer = await server.ask('GET', '/id', basic(wrong))
      assert.equal(answer.status, 401, wrong)
      assert.equal(JSON.parse(answer.body).message, 'unauthorized: access denied')
    }
    assert.equal((await server.ask('GET', '/id', { headers: { Authorization: 'Basic !' } })).status, 401)
    for (const path of ['/id/', '/nothing', '/health/', '/health/../id'])
      assert.equal((await server.ask('GET', path)).status, 401, path)
    assert.equal((await server.ask('POST', '/health')).status, 401)
    assert.deepEqual(server.calls, [])

    assert.equal((await server.ask('GET', '/id', basic('ada:secret:word'))).status, 200)
    assert.equal((await server.ask('GET', '/health?x')).status, 204)
    assert.equal(
      (await server.ask('OPTIONS', '/id', { headers: { 'Access-Control-Request-Method': 'GET' } })).status,
      204
    )
    assert.equal((await server.client({ basicAuth: 'ada:secret:word' }).id()).id, peerA)
  })

  it('answers preflight requests, also for paths that do not exist', async () => {
    const cors = { corsAllowedOrigins: ['http://a.example'], corsAllowedMethods: ['GET', 'POST'], corsMaxAgeMs: 60_000 }
    await using server = await ApiServer.start({}, cors)
    const ask = (method: string, headers = {}) =>
      server.ask('OPTIONS', '/pins/x', {
        headers: { Origin: 'http://a.example', 'Access-Control-Request-Method': method, ...headers }
      })
    const allowed = await ask('POST', { 'Access-Control-Request-Headers': 'Content-Type, x-requested-with' })
    assert.equal(allowed.status, 204)
    const { date: _date, connection: _connection, 'keep-alive': _keepAlive, ...headers } = allowed.headers
    assert.deepEqual(headers, {
      vary: 'Origin, Access-Control-Request-Method, Access-Control-Request-Headers',
      'access-control-allow-origin': 'http://a.example',
      'access-control-allow-credentials': 'true',
      'access-control-allow-methods': 'POST',
      'access-control-allow-headers': 'Content-Type, x-requested-with',
      'access-control-max-age': '60'
    })
    for (const refused of [
      await ask('DELETE'),
      await ask('GET', { 'Access-Control-Request-Headers': 'x-other' }),
      await ask('GET', { Origin: 'http://b.example' })
    ]) {
      assert.equal(refused.status, 204)
      assert.equal(refused.headers['access-control-allow-origin'], undefined)
      assert.match(refused.headers.vary ?? '', /^Origin, /)
    }
  })

  it('adds CORS headers for allowed origins, also to errors and lists', async () => {
    const corsAllowedOrigins = ['https://*.example.org', 'http://a']
    await using server = await ApiServer.start({}, { corsAllowedOrigins })
    for (const [origin, credentials] of [
      ['https://x.EXAMPLE.org', undefined],
      ['https://.example.org', undefined],
      ['http://a', 'true']
    ] as const) {
      for (const path of ['/id', '/pins', '/nothing', '/pins/nonsense']) {
        const { headers } = await server.ask('GET', path, { headers: { Origin: origin } })
        assert.equal(headers['access-control-allow-origin'], origin, `${origin} ${path}`)
        assert.equal(headers['access-control-allow-credentials'], credentials)
        assert.match(headers.vary ?? '', /Origin/)
        assert.match(headers['access-control-expose-headers'] ?? '', /X-Chunked-Output/)
      }
    }
    const post = await server.ask('POST', `/pins/${cidV0}`, { headers: { Origin: 'http://a' } })
    assert.deepEqual([post.status, post.headers['access-control-allow-origin']], [200, undefined])
  })

  it('adds the configured headers to every answer', async () => {
    await using server = await ApiServer.start({}, { headers: { 'X-A': ['1', '2'], 'X-B': ['b'] } })
    for (const path of ['/id', '/pins', '/health', '/nothing', '/pins/nonsense', '/id/']) {
      const { headers } = await server.ask('GET', path)
      assert.deepEqual([headers['x-a'], headers['x-b']], ['1, 2', 'b'], path)
    }
  })

  it('writes each request to the access log, including rejected ones and lists', async (context) => {
    const folder = await mkdtemp(join(tmpdir(), 'quorate-http-'))
    context.after(() => rm(folder, { recursive: true, force: true }))
    const httpLogFile = join(folder, 'access.log')
    const server = await ApiServer.start({}, { httpLogFile })
    await server.ask('GET', '/version')
    await server.ask('GET', '/pins?local=true')
    await server.ask('DELETE', '/pins/nonsense')
    await server.api.stop()
    const lines = (await readFile(httpLogFile, 'utf8')).split('\n')
    assert.equal(lines.pop(), '')
    const line = (request: string): RegExp =>
      new RegExp(
        `^127\\.0\\.0\\.1 - - \\[\\d\\d/[A-Z][a-z]{2}/\\d{4}:\\d\\d:\\d\\d:\\d\\d \\+0000\\] "${request} HTTP/1\\.1" `
      )
    assert.equal(lines.length, 3)
    assert.match(lines[0]!, line('GET /version'))
    assert.match(lines[0]!, / 200 20$/)
    assert.match(lines[1]!, line('GET /pins\\?local=true'))
    assert.match(lines[1]!, / 200 -$/)
    assert.match(lines[2]!, / 400 \d+$/)
  })

  it('writes administrative requests with their result to the audit log, and never more than its limit', async (context) => {
    const folder = await mkdtemp(join(tmpdir(), 'quorate-http-'))
    context.after(() => rm(folder, { recursive: true, force: true }))
    const auditLogFile = join(folder, 'audit.log')
    const config = { auditLogFile, auditLogMegabytes: 0.002, basicAuthCredentials: { ann: 'secret' } }
    await using server = await ApiServer.start({}, config)
    const headers = { Authorization: `Basic ${btoa('ann:secret')}` }
    await server.ask('GET', '/version', { headers })
    await server.ask('POST', '/peers/transfer')
    await server.ask('POST', '/peers/transfer', { headers })
    await server.ask('DELETE', '/peers/nonsense', { headers })
    const lines = (await readFile(auditLogFile, 'utf8')).trim().split('\n')
    assert.deepEqual(
      lines.map((line) => {
        const { time: _time, ...rest } = JSON.parse(line) as { time: string }
        return rest
      }),
      [
        { user: 'ann', role: 'admin', from: '127.0.0.1', method: 'POST', url: '/peers/transfer', status: 200 },
        {
          user: 'ann',
          role: 'admin',
          from: '127.0.0.1',
          method: 'DELETE',
          url: '/peers/nonsense',
          status: 400,
          error: 'bad-request'
        }
      ]
    )
    for (let count = 0; count < 30; count++) await server.ask('POST', '/peers/transfer', { headers })
    const sizes = await Promise.all([auditLogFile, `${auditLogFile}.1`].map(async (file) => (await stat(file)).size))
    assert.ok(Math.max(...sizes) <= 1_000, String(sizes))
    assert.deepEqual((await readdir(folder)).sort(), ['audit.log', 'audit.log.1'])
  })

  it('logs an error if the access log cannot be written, and still answers', async () => {
    const server = await ApiServer.start({}, { httpLogFile: '/nonexistent/access.log' })
    const { status } = await server.ask('GET', '/version')
    await server.api.stop()
    assert.equal(status, 200)
    assert.equal(server.errors.length, 1)
  })

  it('rejects requests on open connections while it stops', async () => {
    const server = await ApiServer.start()
    const socket = connect(server.port, '127.0.0.1').setEncoding('latin1')
    // After the answer to the first request, the start of the second has arrived too.
    socket.write('GET /version HTTP/1.1\r\nHost: a\r\n\r\nGET /version HTTP/1.1\r\nHost: a\r\n')
    const [first] = await once(socket, 'data')
    assert.match(first, /^HTTP\/1.1 200 /)
    const stopped = server.api.stop()
    socket.write('\r\n')
    let answer = ''
    for await (const chunk of socket) answer += chunk
    assert.match(
      answer,
      /^HTTP\/1.1 503 [\s\S]*\r\nx-quorate-error: shutting-down\r\n[\s\S]*"the peer is shutting down"/i
    )
    await stopped
  })

  it('answers a header that is too large with 431, and invalid HTTP with 400', async () => {
    await using server = await ApiServer.start()
    const large = await server.ask('GET', '/id', { headers: { 'X-Large': 'x'.repeat(100_000) } })
    assert.equal(large.status, 431)
    assert.equal(JSON.parse(large.body).code, 431)
    assert.equal((await server.ask('GET', '/id', { headers: { 'X-Large': 'x'.repeat(4_000) } })).status, 200)
    assert.match(await server.askRaw('nonsense\r\n\r\n'), /^HTTP\/1.1 400 Bad Request\r\n/)
  })

  it('closes connections beyond the limit immediately, and logs this once', async () => {
    await using server = await ApiServer.start({}, {}, undefined, 2)
    const sockets = [1, 2].map(() => connect(server.port, '127.0.0.1'))
    try {
      await Promise.all(sockets.map((socket) => once(socket, 'connect')))
      // Either side may detect it first.
      for (let tries = 0; tries < 2; tries++)
        await assert.rejects(server.ask('GET', '/id'), /ECONNRESET|socket hang up/)
      assert.deepEqual(server.warnings, ['too many connections to the REST API: new ones are closed'])
    } finally {
      for (const socket of sockets) socket.destroy()
    }
  })

  it('closes a connection that waits for its client in favour of a new one', async () => {
    const never = (): Promise<never> => new Promise(() => undefined)
    await using server = await ApiServer.start({ pin: never }, { readHeaderTimeoutMs: 400 }, undefined, 2)
    // One connection is waiting for its answer, the other has sent half of a body.
    const busy = connect(server.port, '127.0.0.1')
    busy.write(`POST /pins/${cidV0} HTTP/1.1\r\nHost: a\r\n\r\n`)
    const silent = connect(server.port, '127.0.0.1')
    silent.write('POST /peers HTTP/1.1\r\nHost: a\r\nContent-Length: 10\r\n\r\n{')
    const closed = once(silent, 'close')
    try {
      for (let status = 0; status !== 200; )
        status = await server.ask('GET', '/id', { agent: false }).then(
          (answer) => answer.status,
          () => 0
        )
      await closed
      assert.equal(busy.closed, false)
    } finally {
      busy.destroy()
      silent.destroy()
    }
  })

  it('answers 503 after write_timeout, and 408 if the body stops arriving', async () => {
    const never = (): Promise<never> => new Promise(() => undefined)
    await using server = await ApiServer.start({ pin: never }, { writeTimeoutMs: 400 })
    assert.match(await server.askRaw(`POST /pins/${cidV0} HTTP/1.1\r\nHost: a\r\n\r\n`), /^HTTP\/1\.1 503 /)
    await using other = await ApiServer.start({}, { idleTimeoutMs: 400 })
    const half = 'POST /peers HTTP/1.1\r\nHost: a\r\nContent-Length: 10\r\n\r\n{'
    assert.match(await other.askRaw(half), /^HTTP\/1\.1 408 [\s\S]*request-timeout/)
  })

  it('rejects foreign hosts and foreign pages with 403, unless the host cannot be abused', async () => {
    const Host = 'attacker.example'
    await using open = await ApiServer.start()
    assert.equal((await open.ask('GET', '/id', { headers: { Host } })).status, 403)
    const foreign = await open.ask('GET', '/id', { headers: { Origin: 'https://attacker.example' } })
    assert.deepEqual([foreign.status, foreign.headers['x-quorate-error']], [403, 'forbidden'])
    assert.match(await open.askRaw('GET /id HTTP/1.1\r\nConnection: close\r\n\r\n'), /^HTTP\/1\.1 400 [\s\S]*no Host/)
    // Browsers send a password only to the host for which it was entered.
    await using closed = await ApiServer.start({}, { basicAuthCredentials: { ada: 'x' } })
    assert.equal((await closed.ask('GET', '/id', { headers: { Host }, auth: 'ada:x' })).status, 200)
  })

  it('closes all addresses if one of them cannot be opened', async () => {
    // An open connection would keep the test process running.
    await using other = await ApiServer.start()
    await assert.rejects(
      ApiServer.start({}, { httpListenMultiaddress: ['/ip4/127.0.0.1/tcp/0', `/ip4/127.0.0.1/tcp/${other.port}`] }),
      /Cannot serve the REST API on \/ip4\/127.0.0.1\/tcp\/\d+: .*EADDRINUSE/
    )
    await assert.rejects(
      ApiServer.start({}, { sslCertFile: '/nonexistent/cert.pem', sslKeyFile: '/nonexistent/key.pem' }),
      /Cannot serve the REST API on .*ENOENT/
    )
  })

  it('names the files of a certificate that cannot be used', async () => {
    const noPem = import.meta.filename
    await assert.rejects(ApiServer.start({}, { sslCertFile: noPem, sslKeyFile: noPem }), (error: Error) =>
      error.message.includes(`the key in ${noPem} are not a valid pair`)
    )
  })
})
