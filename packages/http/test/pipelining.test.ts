/** Requests that a client sends without waiting for the answers. */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, type RequestListener } from 'node:http'
import { type AddressInfo, connect } from 'node:net'
import { text } from 'node:stream/consumers'
import { describe, it, type TestContext } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import * as fc from 'fast-check'
import { limitPipelining } from '../src/pipelining.ts'

async function serve(t: TestContext, answer: RequestListener) {
  const server = createServer(answer)
  const counts = { parsed: 0 }
  limitPipelining(server)
  for (const event of ['request', 'checkExpectation']) server.on(event, () => counts.parsed++)
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.after(() => server.close().closeAllConnections())
  return { counts, connect: () => connect((server.address() as AddressInfo).port, '127.0.0.1').setNoDelay() }
}

const head = (path: string, more = ''): string => `POST ${path} HTTP/1.1\r\nHost: a\r\n${more}\r\n`
const LAST = head('/last', 'Connection: close\r\n')

describe('pipelined requests', () => {
  for (const more of ['', 'Expect: more\r\n'])
    it(`with ${JSON.stringify(more)} are neither started nor parsed while an answer is not finished`, async (t) => {
      const paths: string[] = []
      const server = await serve(t, ({ url = '' }, response) => {
        if (paths.push(url) > 1) response.end()
      })
      const socket = server.connect().on('error', () => undefined)
      t.after(() => socket.destroy())
      socket.write(head('/first') + head('/more', more).repeat(5000))
      while (server.counts.parsed < 2) await nextTurn()
      const other = server.connect()
      other.write(LAST)
      await text(other)
      assert.deepEqual(paths, ['/first', '/last'])
      assert.equal(server.counts.parsed, 3)
    })

  it('all get their answers in order, with any bodies, and however the bytes are cut', async (t) => {
    const server = await serve(t, (request, response) => {
      // Some answers fill the buffers, and some bodies are not read.
      if (request.url!.endsWith('0')) response.end(`<${request.url} unread>${' '.repeat(200_000)}`)
      else void text(request).then((body) => response.end(`<${request.url} ${body.length}>`))
    })
    const body = fc.tuple(fc.constantFrom('', 'x', '\r\n\r\n', head('/hidden')), fc.nat(3000), fc.boolean())
    const property = fc.property(
      fc.array(body, { maxLength: 60, size: 'max' }),
      fc.integer({ min: 500, max: 200_000 }),
      async (bodies, pieceBytes) => {
        const requests = bodies.map(([part, count, isChunked], at) => {
          const content = part.repeat(count)
          return isChunked && content !== ''
            ? `${head(`/${at}`, 'Transfer-Encoding: chunked\r\n')}${content.length.toString(16)}\r\n${content}\r\n0\r\n\r\n`
            : head(`/${at}`, `Content-Length: ${content.length}\r\n`) + content
        })
        const socket = server.connect()
        const answers = text(socket)
        const all = requests.join('') + LAST
        for (let at = 0; at < all.length; at += pieceBytes) {
          socket.write(all.slice(at, at + pieceBytes))
          await nextTurn()
        }
        const expected = bodies.map(([part, count], at) => `</${at} ${at % 10 === 0 ? 'unread' : part.length * count}>`)
        assert.deepEqual((await answers).match(/<.*?>/g), [...expected, '</last 0>'])
      }
    )
    await fc.assert(property, { numRuns: 30 })
  })
})
