/**
 * Consul's HTTP API: registers its routes on an `HttpListener`, which applies the same rules for web pages, host names and passwords as for the REST API.
 * Created by `agent/endpoints.ts`.
 *
 * Clients of Consul work unchanged, so the routes, parameters, headers and error texts are Consul's.
 *
 * @see https://developer.hashicorp.com/consul/api-docs
 */

import type { IncomingMessage, OutgoingHttpHeaders } from 'node:http'
import { ApiError, type ErrorCode } from '@quorate/client/api'
import { errorMessage } from '@quorate/wire'
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify'
import { Revisions } from '../../catalog/revisions.ts'
import type { HttpApiSection } from '../../config/sections/api.ts'
import { askDatacenter, otherDatacenter } from '../../datacenters/pass-on.ts'
import type { Datacenters } from '../../ports.ts'
import { checkStillAdmitted, senderOf } from '../authenticate.ts'
import { codeOf, type ErrorResponse } from '../error-response.ts'
import { type EndpointContext, HttpListener } from '../http-listener.ts'
import { type Gated, holdDuringStart, type Need } from '../start-gate.ts'
import { CatalogReads } from './catalog-reads.ts'
import type { ConsulApiComponents, ConsulRoute, ConsulRoutes } from './context.ts'
import { agentRoutes } from './routes/agent.ts'
import { catalogRoutes } from './routes/catalog.ts'
import { healthRoutes } from './routes/health.ts'
import { registrationRoutes } from './routes/registration.ts'
import { statusRoutes } from './routes/status.ts'

/** For each address. Each request that waits for a change takes one. */
const MAX_CONNECTIONS = 512

export function createConsulApi(parts: ConsulApiComponents & Gated, section: HttpApiSection): HttpListener {
  const revisions = new Revisions(parts.catalog)
  const context = { ...parts, revisions, reads: new CatalogReads({ ...parts, revisions }) }
  const routes: ConsulRoutes = {
    ...statusRoutes(context),
    ...catalogRoutes(context),
    ...healthRoutes(context),
    ...agentRoutes(context),
    ...registrationRoutes(context)
  }
  const endpoint = {
    name: "Consul's HTTP API",
    section: 'api.consul',
    tokens: parts.tokens,
    tokenHeader: 'x-consul-token',
    roleFor: ({ method }: FastifyRequest) => (method === 'GET' || method === 'HEAD' ? 'read' : 'admin'),
    errorResponse,
    register: (app: FastifyInstance, { stopping }: EndpointContext) => {
      holdDuringStart(app, parts, needOf)
      app.addHook('onRequest', (request, reply) => askOther(parts.agent.datacenters, request, reply))
      register(app, stopping, routes)
    }
  }
  return new HttpListener(endpoint, section, parts.logger, MAX_CONNECTIONS)
}

/** The routes of the agent need no cluster, except those that change its voters. */
const needOf = ({ url = '' }: IncomingMessage): Need =>
  /^\/v1\/agent\/(?!leave|force-leave)/.test(url) ? 'network' : 'catalog'

/** Errors are plain text, because clients show them as they are. */
function errorResponse(error: unknown): ErrorResponse {
  const status = error instanceof ApiError ? error.status : 500
  return {
    status,
    headers: { 'Content-Type': 'text/plain; charset=utf-8' },
    body: errorMessage(error),
    code: codeOf(error)
  }
}

function register(app: FastifyInstance, stopping: AbortSignal, routes: ConsulRoutes): void {
  // Clients send JSON, and `curl` says that it is a form.
  app.removeAllContentTypeParsers()
  app.addContentTypeParser('*', { parseAs: 'string' }, (_request, body, done) => done(null, body))
  for (const [key, route] of Object.entries(routes)) {
    const [method = '', url = ''] = key.split(' ')
    app.route({ method, url, handler: (request, reply) => answer(route, request, reply, stopping) })
    app.route({
      method: ['GET', 'PUT', 'POST', 'DELETE'].filter((other) => other !== method),
      url,
      handler: (request, reply) => {
        reply.header('Allow', method)
        throw new ApiError('method-not-allowed', `method ${request.method} not allowed`)
      }
    })
  }
}

/** Answers a request with `?dc=NAME` by asking that datacenter. Without a route here, it might reach another API there. */
async function askOther(datacenters: Datacenters, request: FastifyRequest, reply: FastifyReply): Promise<unknown> {
  const { raw } = request
  const name = request.is404 ? undefined : otherDatacenter(datacenters, raw.url)
  if (name === undefined) return undefined
  const send = await askDatacenter(datacenters, name, raw, reply.raw).catch((error: unknown) => {
    const message = consulTexts[codeOf(error)]
    throw message === undefined ? error : new ApiError(codeOf(error), message, { status: 500, cause: error })
  })
  reply.hijack()
  await send(reply.getHeaders() as OutgoingHttpHeaders)
  return reply
}

const consulTexts: Partial<Record<ErrorCode, string>> = {
  'unknown-datacenter': 'No path to datacenter',
  'datacenter-unreachable': 'Remote DC has no server currently reachable'
}

async function answer(
  route: ConsulRoute,
  request: FastifyRequest,
  reply: FastifyReply,
  stopping: AbortSignal
): Promise<FastifyReply> {
  stopping.throwIfAborted()
  const query = new URL(request.raw.url ?? '/', 'http://localhost').searchParams
  const gone = new AbortController()
  reply.raw.on('close', () => gone.abort(new DOMException('the client went away', 'AbortError')))
  const value = await route({
    params: request.params as Readonly<Record<string, string | undefined>>,
    query,
    body: typeof request.body === 'string' ? request.body : '',
    isFromOutside: senderOf(request.raw)?.datacenter !== undefined,
    signal: AbortSignal.any([gone.signal, stopping]),
    setHeader: (name, value) => void reply.header(name, value),
    setStatus: (status) => void reply.code(status)
  })
  // It may have waited minutes for a change.
  if (query.has('index')) checkStillAdmitted(senderOf(request.raw))
  if (value === undefined) return reply.send()
  if (value instanceof Uint8Array) return reply.send(value)
  const text = JSON.stringify(value, undefined, query.has('pretty') ? 4 : undefined)
  return reply.header('Content-Type', 'application/json').send(Buffer.from(text))
}
