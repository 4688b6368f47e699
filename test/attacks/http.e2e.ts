/** What web pages, slow clients and malformed requests can do to the REST API of a running peer, without a password. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { readdir } from 'node:fs/promises'
import { Agent, request as httpRequest, type IncomingHttpHeaders } from 'node:http'
import { connect, type Socket } from 'node:net'
import { after, before, describe, it } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { absentCid, allocationsOf } from '../e2e/support/content.ts'
import { cleanUp, type Daemon, initPeers, until } from '../e2e/support/daemon.ts'
import { type GeneratedRequest, generateRequest } from './support/generated-requests.ts'

/** `QUORATE_GENERATED_REQUESTS=100000` makes the long run, `QUORATE_SEED` another one. */
const GENERATED_REQUESTS = Number(process.env.QUORATE_GENERATED_REQUESTS ?? 3_000)
const SEED = Number(process.env.QUORATE_SEED ?? 1)
const HANG_MS = 1_000
const SLOW = 'answered late:'
const MAX_CONNECTIONS = 2048

interface Answer {
  readonly status: number
  readonly headers: IncomingHttpHeaders
  readonly body: string
}

describe('the REST API of a peer', () => {
  let daemons: readonly Daemon[] = []
  let daemon: Daemon
  const agent = new Agent({ keepAlive: true })

  before(async () => {
    daemons = await initPeers(1, {
      env: {
        // Generated requests must reach their routes, even those whose caller closes its socket at once.
        CLUSTER_RESTAPI_ANONYMOUSROLE: 'admin',
        CLUSTER_RESTAPI_READHEADERTIMEOUT: '1s',
        CLUSTER_RESTAPI_IDLETIMEOUT: '3s',
        CLUSTER_EMBEDDED_IPFSREQUESTTIMEOUT: '300ms'
      }
    })
    daemon = daemons[0]!
    await daemon.start().ready()
  })
  after(async () => {
    agent.destroy()
    await cleanUp(daemons)
  })

  async function ask(
    method: string,
    path: string,
    headers: Record<string, string> = {},
    body: string | Buffer = ''
  ): Promise<Answer> {
    const length = body.length > 0 ? { 'Content-Length': Buffer.byteLength(body) } : {}
    const request = httpRequest(`${daemon.api}/`, { method, path, agent, headers: { ...length, ...headers } })
    request.end(body.length > 0 ? body : undefined)
    const [response] = await once(request, 'response')
    let text = ''
    for await (const chunk of response) {
      text += chunk
      // Events never end.
      if (response.headers['content-type'] === 'text/event-stream') break
    }
    return { status: response.statusCode, headers: response.headers, body: text }
  }

  describe('called by a web page that the operator visits', () => {
    const attacker = 'https://attacker.example'

    it('does not pin, unpin or add members for it', async () => {
      const [pinned, wanted] = [absentCid(), absentCid()]
      await daemon.client.pin(pinned)
      // What a form or a `fetch` without preflight can send.
      const headers = { Origin: attacker, 'Content-Type': 'text/plain' }
      const outcomes = [
        await ask('POST', `/pins/${wanted}`, headers),
        await ask('DELETE', `/pins/${pinned}`, headers),
        await ask('POST', '/peers', headers, JSON.stringify({ peer_id: daemon.id })),
        await ask('GET', '/pins', headers)
      ]
      assert.deepEqual(
        outcomes.map(({ status }) => status),
        [403, 403, 403, 403]
      )
      assert.equal(outcomes[0]!.headers['access-control-allow-origin'], undefined)
      const cids = await allocationsOf(daemon)
      assert.deepEqual([cids.has(pinned), cids.has(wanted)], [true, false])
    })

    it('does not trust a name that the attacker has pointed to this machine', async () => {
      const Host = `attacker.example:${daemon.apiPort}`
      // Such a page is of the same origin as the API, and sends no Origin when it reads.
      assert.equal((await ask('GET', '/pins', { Host })).status, 403)
      const write = await ask('POST', `/pins/${absentCid()}`, { Host, Origin: `http://${Host}` })
      assert.equal(write.status, 403)
      assert.match(JSON.parse(write.body).message, /api\.restapi\.allowed_hosts/)
    })

    it('still serves the command line under any local name', async () => {
      for (const name of ['localhost', 'cluster0', '192.168.1.7', '[::1]', 'quorate.default.svc.cluster.local'])
        assert.equal((await ask('GET', '/id', { Host: `${name}:${daemon.apiPort}` })).status, 200, name)
      assert.equal((await daemon.ctl('--host', `/dns4/localhost/tcp/${daemon.apiPort}`, 'id')).code, 0)
    })
  })

  describe('called by slow clients', () => {
    /** Connections that each begin an upload and never go on with it. */
    async function stalledUploads(count: number): Promise<Socket[]> {
      return await Promise.all(
        Array.from({ length: count }, async () => {
          const socket = connect(daemon.apiPort, daemon.host)
          socket.on('error', () => undefined)
          await once(socket, 'connect')
          socket.write(
            'POST /add HTTP/1.1\r\nHost: localhost\r\nContent-Length: 100000\r\n' +
              'Content-Type: multipart/form-data; boundary=b\r\n\r\n--b\r\n'
          )
          return socket
        })
      )
    }

    it('answers others while more uploads stall than it has connections for', async () => {
      const sockets = await stalledUploads(MAX_CONNECTIONS + 10)
      try {
        // A new connection: those that were open before would do in any case.
        const request = 'GET /id HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n'
        await until('the API answers', async () => (await askRaw(request)).status === 200, 20_000)
      } finally {
        for (const socket of sockets) socket.destroy()
      }
      // Until then, the peer closes new connections in favour of newer ones.
      const openFiles = async (): Promise<number> => (await readdir(`/proc/${daemon.pid}/fd`)).length
      await until('the peer has closed them too', async () => (await openFiles()) < MAX_CONNECTIONS / 2)
    })

    it('ends an upload that stops arriving, and says why', async () => {
      const answerOf = async (socket: Socket): Promise<string> => {
        let answer = ''
        for await (const chunk of socket.setEncoding('latin1')) answer += chunk
        return answer
      }
      const json = connect(daemon.apiPort, daemon.host)
      json.write('POST /peers HTTP/1.1\r\nHost: localhost\r\nContent-Length: 10\r\n\r\n{')
      const [toUpload, toJson] = await Promise.all([...(await stalledUploads(1)), json].map(answerOf))
      // An upload has its status after a moment. Then the connection can only break off, without the end of the answer.
      assert.match(toUpload!, /^HTTP\/1\.1 200 /)
      assert.doesNotMatch(toUpload!, /\r\n0\r\n/)
      assert.match(toJson!, /^HTTP\/1\.1 408 [\s\S]*request-timeout/i)
    })

    it('ends a header that stops arriving after read_header_timeout', async () => {
      const socket = connect(daemon.apiPort, daemon.host)
      const startMs = performance.now()
      socket.write('GET /id HTTP/1.1\r\nHost: ')
      let answer = ''
      for await (const chunk of socket.setEncoding('latin1')) answer += chunk
      assert.match(answer, /^HTTP\/1\.1 408 /)
      assert.ok(performance.now() - startMs < 10_000)
    })

    it('gives up looking for content after ipfs_request_timeout', async () => {
      const answer = await ask('GET', `/ipfs/${absentCid()}`)
      assert.deepEqual([answer.status, answer.headers['x-quorate-error']], [504, 'ipfs-timeout'])
    })
  })

  it('reads a file name of 72 KB as fast as any other', async () => {
    const upload = (name: string): string =>
      `--b\r\nContent-Disposition: form-data; name="file"; filename="${name}"\r\n\r\nx\r\n--b--\r\n`
    const send = async (name: string): Promise<number> => {
      const startMs = performance.now()
      await ask('POST', '/add', { 'Content-Type': 'multipart/form-data; boundary=b' }, upload(name))
      return performance.now() - startMs
    }
    await send('a')
    // The line separator is where a pattern for the end of the line starts over.
    const name = `${'?mode='.repeat(12_000)}\u2028x`
    assert.ok(Math.min(await send(name), await send(name)) < HANG_MS)
  })

  it(`answers ${GENERATED_REQUESTS} generated requests of seed ${SEED} in time, and blames the client for its mistakes`, async () => {
    const faults: string[] = []
    let next = 0
    const worker = async (): Promise<void> => {
      while (next < GENERATED_REQUESTS && faults.length < 20) {
        const number = next++
        const request = generateRequest(SEED, number)
        let fault = await faultOf(request)
        // A busy machine may be slow once; a request that hangs does so again. Any other fault counts at once.
        if (fault?.startsWith(SLOW) === true) fault = await faultOf(request)
        if (fault !== undefined) faults.push(`${number}: ${fault}: ${JSON.stringify(request).slice(0, 600)}`)
      }
    }
    await Promise.all(Array.from({ length: 8 }, worker))
    assert.deepEqual(faults, [])
    assert.doesNotMatch(daemon.log, /a request failed/)
    assert.equal((await ask('GET', '/id')).status, 200)
  })

  it('does not read a large file into memory for a client that stops reading it', async () => {
    let cid: string | undefined
    for await (const added of daemon.client.add([{ path: 'file', content: randomBytes(400_000_000) }])) cid = added.cid
    const before = await daemon.memoryBytes()
    const sockets = Array.from({ length: 5 }, () => connect(daemon.apiPort, daemon.host))
    for (const socket of sockets) {
      socket.write(`GET /ipfs/${cid} HTTP/1.1\r\nHost: localhost\r\n\r\n`)
      await once(socket, 'data')
      socket.pause()
    }
    // There is nothing to wait for: a peer that reads on takes all of this time.
    await delay(2_000)
    const grownBytes = (await daemon.memoryBytes()) - before
    for (const socket of sockets) socket.destroy()
    assert.ok(grownBytes < 300_000_000, `the memory grew by ${grownBytes} bytes`)
  })

  /** States of the cluster and of its IPFS node, which the client cannot know. */
  const notTheClient = new Set(['not-enough-allocations', 'ipfs-timeout', 'ipfs-error'])

  /** What is wrong with the answer to a request; undefined if nothing is. */
  async function faultOf(request: GeneratedRequest): Promise<string | undefined> {
    const startMs = performance.now()
    try {
      const { status, headers, body } = await (request.raw === undefined
        ? ask(request.method, request.path, request.headers, request.body)
        : askRaw(request.raw))
      const tookMs = performance.now() - startMs
      if (tookMs > HANG_MS) return `${SLOW} ${status} after ${Math.round(tookMs)} ms`
      if (status >= 500 && !notTheClient.has(String(headers['x-quorate-error']))) return `${status} ${body}`
      if (status >= 400 && request.method !== 'HEAD' && request.raw === undefined && JSON.parse(body).message === '')
        return `${status} without an explanation`
      return undefined
    } catch (error) {
      return String(error)
    }
  }

  /** Sends bytes and nothing after them. @returns the first answer */
  async function askRaw(text: string): Promise<Answer> {
    const socket = connect(daemon.apiPort, daemon.host)
    socket.end(text, 'latin1')
    let answer = ''
    for await (const chunk of socket.setEncoding('latin1')) answer += chunk
    const [head = '', ...rest] = answer.split('\r\n\r\n')
    const code = /^x-quorate-error: (.*)$/im.exec(head)?.[1]
    const headers = code === undefined ? {} : { 'x-quorate-error': code }
    return { status: Number(head.split(' ', 2)[1] ?? 0), headers, body: rest.join('\r\n\r\n') }
  }
})
