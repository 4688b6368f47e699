/**
 * Serves the web page at `/ui/`, on the listener of the REST API, so that the page has the same origin and the same access rules as the API.
 * Registered by `rest-api.ts`.
 */

import type { IncomingMessage } from 'node:http'
import { RouteNotFoundError } from '@quorate/client/api'
import type { FastifyInstance } from 'fastify'
import { mayBeForwarded } from '../../http/forwarded.ts'
import { dashboardFiles } from './files.ts'

/** The page loads nothing from other origins, and no other page can show it in a frame. Content of users never becomes a script. */
const HEADERS = {
  'Content-Security-Policy':
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'",
  'Referrer-Policy': 'no-referrer',
  'X-Content-Type-Options': 'nosniff',
  'X-Frame-Options': 'DENY',
  'Cross-Origin-Opener-Policy': 'same-origin',
  'Cross-Origin-Resource-Policy': 'same-origin',
  'Permissions-Policy': 'camera=(), geolocation=(), microphone=()'
}

export const isDashboardPath = (path: string): boolean => path === '/ui' || path.startsWith('/ui/')

/** A browser behind a proxy may not reach the gateway. Its links lead to the API instead. */
const gatewayFor = (request: IncomingMessage, url = ''): string => (mayBeForwarded(request) ? '' : url)

/** @param gateway - the URL of the gateway of this peer; undefined if it has none */
export function dashboardRoutes(app: FastifyInstance, gateway: () => string | undefined): void {
  // Relative, like every address in the page, so that it works under any path of a proxy.
  app.get('/ui', (_request, reply) => reply.code(307).header('Location', 'ui/').send())
  app.get<{ Params: { '*': string } }>('/ui/*', async (request, reply) => {
    const name = request.params['*'] || 'index.html'
    const file = (await dashboardFiles()).get(name)
    if (file === undefined) throw new RouteNotFoundError()
    reply.headers(HEADERS).headers({ 'Content-Type': file.type, 'Cache-Control': 'no-cache', Vary: 'Accept-Encoding' })
    if (name === 'index.html')
      return reply.send(
        Buffer.from(
          file.body.toString().replace('data-gateway=""', `data-gateway="${gatewayFor(request.raw, gateway())}"`)
        )
      )
    reply.header('ETag', file.etag)
    if (request.headers['if-none-match'] === file.etag) return reply.code(304).send()
    if (!/\bgzip\b/.test(request.headers['accept-encoding'] ?? '')) return reply.send(file.body)
    return reply.header('Content-Encoding', 'gzip').send(file.gzipped)
  })
}
