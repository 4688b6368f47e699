/**
 * Serves Consul's HTTP API. The routes are registered on an `HttpListener`, which applies the same checks of origin,
 * host name and credentials as for the REST API.
 *
 * The routes, parameters, headers and error texts are the same as in Consul, so that programs written for Consul work
 * unchanged. `unsupported.ts` lists the parts of the API that Quorate lacks.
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

/** Maximum number of connections for each listen address. Each blocking query occupies a connection while it waits. */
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
    isForAnybody: readsCatalog,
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

/**
 * Returns the role that a request needs. As in the REST API, reading the log needs `admin`. The check uses the matched
 * route instead of the URL, because a path can be spelled in several ways.
 */
const roleFor = ({ method, routeOptions }: FastifyRequest): AccessRole =>
  (method === 'GET' || method === 'HEAD') && routeOptions.url !== '/v1/agent/monitor' ? 'read' : 'admin'

/** Whether a request only reads nodes, services or their health, which DNS tells anybody too. */
const readsCatalog = (request: FastifyRequest): boolean =>
  roleFor(request) === 'read' && request.routeOptions.url?.startsWith('/v1/operator/') !== true

/**
 * Whether a request removes a server, which is the only `DELETE` route. A removal moves the server's pins. It therefore
 * needs the pinset, and is cancelled when this node stops running in its current role.
 */
const isRemoval = ({ method }: { readonly method?: string | undefined }): boolean => method === 'DELETE'

/**
 * Returns the phase that the node's startup must have reached before a request can be answered. The `/v1/agent/` routes
 * work without a cluster, except `leave` and `force-leave`, which change the voters.
 */
function needOf(request: IncomingMessage): StartPhase {
  if (isRemoval(request)) return 'pinset'
  return /^\/v1\/agent\/(?!leave|force-leave)/.test(request.url ?? '') ? 'network' : 'catalog'
}

/** Formats an error as plain text, because Consul's tools print the body unchanged. */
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
  // Every body is read as text, whatever its content type, because `curl` labels JSON as form data by default.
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

/**
 * Forwards a request with `?dc=NAME` to that datacenter. A request that matches no route here is not forwarded, because
 * it might reach a different API there.
 */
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
  // A blocking query may have waited for minutes, so the caller may have lost its access in the meantime.
  if (query.has('index')) checkStillAdmitted(senderOf(request.raw))
  if (value === undefined) return reply.send()
  if (value instanceof TextStream) return await stream(value, request, reply)
  if (value instanceof Uint8Array) return reply.send(value)
  const text = JSON.stringify(value, undefined, query.has('pretty') ? 4 : undefined)
  return reply.header('Content-Type', 'application/json').send(Buffer.from(text))
}

async function stream({ parts }: TextStream, request: FastifyRequest, reply: FastifyReply): Promise<FastifyReply> {
  // `X-Accel-Buffering` tells nginx to forward each line immediately instead of buffering it.
  reply.headers({ 'Content-Type': 'text/plain; charset=utf-8', 'X-Accel-Buffering': 'no' }).hijack()
  reply.raw.writeHead(200, reply.getHeaders() as OutgoingHttpHeaders).flushHeaders()
  // After a failure the connection is destroyed, so that the caller can tell that the response is incomplete.
  await pipeline(whileAdmitted(senderOf(request.raw), parts), reply.raw).catch(() => reply.raw.destroy())
  return reply
}
