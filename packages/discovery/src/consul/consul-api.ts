/**
 * Consul's HTTP API: registers its routes on an `HttpListener`, which applies the same rules for web pages, host names and passwords as for the REST API.
 * Created by `agent/listeners/discovery.ts`.
 *
 * The routes, parameters, headers and error texts are Consul's, so that its clients need no change. `unsupported.ts` lists what Quorate lacks.
 *
 * @see https://developer.hashicorp.com/consul/api-docs
 */

import type { IncomingMessage, OutgoingHttpHeaders } from 'node:http'
import { pipeline } from 'node:stream/promises'
import { errorMessage } from '@quorate/base'
import { type AccessRole, ApiError, type ErrorCode } from '@quorate/client/api'
import type { HttpApiSection } from '@quorate/config'
import {
  askDatacenter,
  checkStillAdmitted,
  codeOf,
  type EndpointContext,
  type ErrorResponse,
  type Gated,
  HttpListener,
  holdDuringStart,
  otherDatacenter,
  pathOf,
  requestSignal,
  type StartPhase,
  senderOf,
  whileAdmitted
} from '@quorate/http'
import type { HttpDatacenters } from '@quorate/ports'
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify'
import { Revisions } from '../catalog/revisions.ts'
import { CatalogReads } from './catalog-reads.ts'
import { type ConsulApiComponents, type ConsulRoute, type ConsulRoutes, TextStream } from './context.ts'
import { agentRoutes } from './routes/agent.ts'
import { catalogRoutes } from './routes/catalog.ts'
import { healthRoutes } from './routes/health.ts'
import { monitorRoutes } from './routes/monitor.ts'
import { operatorRoutes } from './routes/operator.ts'
import { registrationRoutes } from './routes/registration.ts'
import { statusRoutes } from './routes/status.ts'
import { unsupported } from './unsupported.ts'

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
    ...monitorRoutes(context),
    ...operatorRoutes(context),
    ...registrationRoutes(context)
  }
  const endpoint = {
    name: "Consul's HTTP API",
    section: 'api.consul',
    tokens: parts.tokens,
    tokenHeader: 'x-consul-token',
    roleFor,
    errorResponse,
    register: (app: FastifyInstance, { stopping }: EndpointContext) => {
      app.addHook('onRequest', ({ is404, raw }, _reply, done) => done(is404 ? unsupported(pathOf(raw)) : undefined))
      holdDuringStart(app, parts, needOf)
      app.addHook('onRequest', (request, reply) => askOther(parts.agent.datacenters, request, reply))
      register(app, routes, (request, reply) => requestSignal(reply, stopping, isRemoval(request) ? parts : {}))
    }
  }
  return new HttpListener(endpoint, section, parts.logger, MAX_CONNECTIONS)
}

/** As in the REST API, only an administrator may read the log. The route decides, because a path can be spelled in several ways. */
const roleFor = ({ method, routeOptions }: FastifyRequest): AccessRole =>
  (method === 'GET' || method === 'HEAD') && routeOptions.url !== '/v1/agent/monitor' ? 'read' : 'admin'

/** The removal of a server moves its pins. So it needs the pinset, and ends with the role of this node. */
const isRemoval = ({ method }: { readonly method?: string | undefined }): boolean => method === 'DELETE'

/** The routes of the agent need no cluster, except those that change its voters. */
function needOf(request: IncomingMessage): StartPhase {
  if (isRemoval(request)) return 'pinset'
  return /^\/v1\/agent\/(?!leave|force-leave)/.test(request.url ?? '') ? 'network' : 'catalog'
}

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

function register(
  app: FastifyInstance,
  routes: ConsulRoutes,
  signalOf: (request: FastifyRequest, reply: FastifyReply) => AbortSignal
): void {
  // Clients send JSON, and `curl` says that it is a form.
  app.removeAllContentTypeParsers()
  app.addContentTypeParser('*', { parseAs: 'string' }, (_request, body, done) => done(null, body))
  for (const [key, route] of Object.entries(routes)) {
    const [method = '', url = ''] = key.split(' ')
    app.route({ method, url, handler: (request, reply) => answer(route, request, reply, signalOf(request, reply)) })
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
async function askOther(datacenters: HttpDatacenters, request: FastifyRequest, reply: FastifyReply): Promise<unknown> {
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
  signal: AbortSignal
): Promise<FastifyReply> {
  signal.throwIfAborted()
  const query = new URL(request.raw.url ?? '/', 'http://localhost').searchParams
  const value = await route({
    params: request.params as Readonly<Record<string, string | undefined>>,
    query,
    body: typeof request.body === 'string' ? request.body : '',
    accept: request.headers.accept ?? '',
    isFromOutside: senderOf(request.raw)?.datacenter !== undefined,
    signal,
    setHeader: (name, value) => void reply.header(name, value),
    setStatus: (status) => void reply.code(status)
  })
  // It may have waited minutes for a change.
  if (query.has('index')) checkStillAdmitted(senderOf(request.raw))
  if (value === undefined) return reply.send()
  if (value instanceof TextStream) return await stream(value, request, reply)
  if (value instanceof Uint8Array) return reply.send(value)
  const text = JSON.stringify(value, undefined, query.has('pretty') ? 4 : undefined)
  return reply.header('Content-Type', 'application/json').send(Buffer.from(text))
}

async function stream({ parts }: TextStream, request: FastifyRequest, reply: FastifyReply): Promise<FastifyReply> {
  // `X-Accel-Buffering` tells nginx to pass each line on at once.
  reply.headers({ 'Content-Type': 'text/plain; charset=utf-8', 'X-Accel-Buffering': 'no' }).hijack()
  reply.raw.writeHead(200, reply.getHeaders() as OutgoingHttpHeaders).flushHeaders()
  // A failure closes the connection, which tells the client that the answer is incomplete.
  await pipeline(whileAdmitted(senderOf(request.raw), parts), reply.raw).catch(() => reply.raw.destroy())
  return reply
}
