/** A proxy on loopback. It passes everything to one port of loopback, whatever host a request names. */

import { createServer, type IncomingMessage, request as send } from 'node:http'
import { connect } from 'node:net'
import { pipeline } from 'node:stream'
import type { TestContext } from 'node:test'
import { listen } from './mock-bucket.ts'

export const proxyPassword = 'p@ss:wörd/'

export interface TestProxy {
  /** With the credentials. */
  readonly url: string
  /** The method and the target of each request. */
  readonly seen: string[]
}

export async function startProxy(t: TestContext, port: number): Promise<TestProxy> {
  const seen: string[] = []
  const admits = ({ method, url, headers }: IncomingMessage): boolean => {
    seen.push(`${method} ${url}`)
    return headers['proxy-authorization'] === `Basic ${Buffer.from(`user:${proxyPassword}`).toString('base64')}`
  }
  const server = createServer((request, response) => {
    if (!admits(request)) return void response.writeHead(407).end()
    const { method, url = '', headers } = request
    const path = url.replace(/^http:\/\/[^/]+/, '')
    const onward = send({ host: '127.0.0.1', port, method, path, headers, agent: false }, (answer) =>
      answer.pipe(response.writeHead(answer.statusCode ?? 502, answer.headers))
    )
    request.pipe(onward.on('error', () => response.destroy()))
  })
  server.on('connect', (request, socket) => {
    socket.on('error', () => undefined)
    if (!admits(request)) return void socket.end('HTTP/1.1 407 Refused\r\n\r\n')
    socket.write('HTTP/1.1 200 Open\r\n\r\n')
    pipeline(socket, connect(port, '127.0.0.1'), socket, () => undefined)
  })
  return { url: `http://user:${encodeURIComponent(proxyPassword)}@127.0.0.1:${await listen(t, server)}`, seen }
}
