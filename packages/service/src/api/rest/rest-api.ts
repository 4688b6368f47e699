/**
 * The REST API: registers its routes on an `HttpListener`. Before each route it redirects paths that end with a slash, as in IPFS Cluster, and rejects
 * requests that this peer cannot answer yet. Created by `agent/listeners/endpoints.ts`.
 */

import type { Logger } from '@quorate/base'
import { ApiError, blockFramesType, ndjsonType, staleHeader } from '@quorate/client/api'
import type { PublicGateway, RestApiSection } from '@quorate/config'
import {
  askDatacenter,
  atOnce,
  cleanLocation,
  type DeniedPathsComponents,
  type EndpointContext,
  errorResponse,
  type Gated,
  HttpListener,
  headersOf,
  holdDuringStart,
  METHODS,
  markIfStale,
  otherDatacenter,
  pathOf,
  RouteServer,
  readsJson,
  roleOfRoute,
  ruleOfRoute,
  type StartPhase,
  senderOf
} from '@quorate/http'
import type { DenyListSource } from '@quorate/ipfs/dag'
import type { AccessTokens, ClusterEvents, ClusterPeer, HttpAgent, HttpDatacenters } from '@quorate/ports'
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify'
import { dashboardRoutes, isDashboardPath } from '../dashboard/dashboard.ts'
import { addRoute } from './routes/add.ts'
import { agentRoutes } from './routes/agent.ts'
import { eventRoutes } from './routes/events.ts'
import { healthRoutes } from './routes/health.ts'
import { ipfsRoutes } from './routes/ipfs.ts'
import { peerRoutes } from './routes/peers.ts'
import { pinManyRoute } from './routes/pin-many.ts'
import { pinRoutes } from './routes/pins.ts'
import { sizeRoutes } from './routes/sizes.ts'
import { tokenRoutes, userTokenRoute } from './routes/tokens.ts'
import { trashRoutes } from './routes/trash.ts'
import { isUploadUrl, uploadUrlRoutes } from './routes/upload-urls.ts'

/** The paths that need less than the pinset. Undefined: nothing. */
const NEEDS = new Map<string, StartPhase | undefined>([
  ['/version', undefined],
  ['/health', undefined],
  ['/health/ready', undefined],
  ['/openapi.json', undefined],
  ['/agent/log', undefined],
  ['/agent', 'network'],
  ['/health/reachability', 'network'],
  ['/id', 'identity'],
  ['/peers', 'identity'],
  ['/peers/raft', 'identity'],
  ['/health/alerts', 'role'],
  ['/health/bandwidth', 'role'],
  ['/health/checks', 'role'],
  ['/health/graph', 'role'],
  ['/workers', 'role']
])

function needOf(path: string): StartPhase | undefined {
  if (NEEDS.has(path) || isDashboardPath(path)) return NEEDS.get(path)
  if (path.startsWith('/agent/'))
    return /^\/agent\/(?:leave|force-leave|invit|admit)/.test(path) ? 'catalog' : 'network'
  return 'pinset'
}

export type AddRoutes = (server: RouteServer, parts: RestApiComponents) => void

export interface RestApiComponents extends Gated, DeniedPathsComponents {
  readonly peer: ClusterPeer
  /** Answers about the group of nodes. Without it, these routes are not served. */
  readonly agent?: HttpAgent | undefined
  /** Without them no access token is valid, and the routes `/tokens` are not served. */
  readonly tokens?: AccessTokens | undefined
  /** Add the routes of the features. @default none */
  readonly featureRoutes?: readonly AddRoutes[]
  readonly denyList?: DenyListSource
  readonly events?: ClusterEvents | undefined
  readonly logger: Logger
  /** Returns why requests for pins cannot be answered yet; undefined if the peer is ready. */
  readonly notReady: () => string | undefined
  /** Why the peer cannot do its work now, although it may answer. @default notReady */
  readonly healthProblem?: () => string | undefined
  /** The URL of the gateway, for links on the web page. Undefined if there is none. */
  readonly gateway?: () => string | undefined
  /** Takes the place of `gateway`, if the operator has set it. */
  readonly publicGateway?: PublicGateway | undefined
}

/** @param maxConnections - for each address that it listens on */
export function createRestApi(parts: RestApiComponents, config: RestApiSection, maxConnections?: number): HttpListener {
  const endpoint = {
    name: 'the REST API',
    section: 'api.restapi',
    tokens: parts.tokens,
    roleFor: roleOfRoute,
    ruleFor: ruleOfRoute,
    isForAnyOrigin: isUploadUrl,
    errorResponse,
    register: (app: FastifyInstance, context: EndpointContext) => register(app, context, parts, config)
  }
  return new HttpListener(endpoint, config, parts.logger, maxConnections)
}

function register(
  app: FastifyInstance,
  { stopping, report }: EndpointContext,
  parts: RestApiComponents,
  config: RestApiSection
): void {
  // Only some routes read the body. As in IPFS Cluster, the others ignore it.
  app.removeAllContentTypeParsers()
  // These routes read the stream themselves.
  for (const type of ['multipart/form-data', ndjsonType, blockFramesType])
    app.addContentTypeParser(type, (_request: unknown, _payload: unknown, done: (error: null) => void) => done(null))
  app.addContentTypeParser('*', { parseAs: 'string' }, (request, body, done) => {
    if (!readsJson(request)) return done(null)
    try {
      done(null, JSON.parse(body as string))
    } catch {
      done(new ApiError('bad-request', 'error decoding request body'))
    }
  })

  holdDuringStart(app, parts, (request) => needOf(pathOf(request)))
  app.addHook(
    'onRequest',
    atOnce((request, reply) => {
      const path = pathOf(request.raw)
      if (!METHODS.includes(request.method))
        throw new ApiError('method-not-allowed', `this API does not take ${request.method}`)
      const location = path === '/ui/' ? undefined : cleanLocation(request.raw)
      if (location !== undefined) return reply.code(307).header('Location', location).send()
      stopping.throwIfAborted()
      if (needOf(path) !== 'pinset') return undefined
      const reason = parts.notReady()
      if (reason !== undefined) throw new ApiError('not-ready', reason, { reason: 'starting' })
      // Content is never stale. The route for one pin of the pinset asks a majority, and sets the header itself.
      if (request.method === 'GET' && !path.startsWith('/ipfs/') && !path.startsWith('/allocations/'))
        markIfStale(reply, parts)
      return undefined
    })
  )

  const datacenters = parts.agent?.datacenters
  if (datacenters !== undefined)
    app.addHook('onRequest', (request, reply, done) => {
      // Most requests have no query, and need no promise.
      if (!request.raw.url?.includes('?')) done()
      else askOther(datacenters, request, reply).then((answered) => answered === undefined && done(), done)
    })

  if (config.ui) dashboardRoutes(app, parts.gateway ?? (() => undefined), parts.publicGateway)
  // The requests about the node, such as the stream of its log, outlast its role.
  const nodeServer = new RouteServer(app, stopping, report)
  if (parts.agent !== undefined) agentRoutes(nodeServer, parts.agent)
  nodeServer.refuseOtherMethods()
  const server = new RouteServer(app, stopping, report, parts.start)
  peerRoutes(server, parts.peer, parts.agent)
  pinRoutes(server, parts.peer, parts)
  pinManyRoute(server, parts.peer)
  trashRoutes(server, parts.peer)
  addRoute(server, parts.peer)
  sizeRoutes(server, parts.peer)
  ipfsRoutes(server, parts.peer, parts, stopping)
  healthRoutes(server, parts.peer, parts.healthProblem ?? parts.notReady)
  userTokenRoute(server, config.basicAuthCredentials)
  if (parts.tokens !== undefined) tokenRoutes(server, parts.tokens)
  if (parts.tokens !== undefined) uploadUrlRoutes(server, parts.peer, parts.tokens, config.publicUrl)
  if (parts.events !== undefined) eventRoutes(server, parts.events)
  for (const addRoutes of parts.featureRoutes ?? []) addRoutes(server, parts)
  server.refuseOtherMethods()
}

/** Answers a request with `?dc=NAME` by asking that datacenter. Without a route here, it is unknown which role the sender needs. */
async function askOther(datacenters: HttpDatacenters, request: FastifyRequest, reply: FastifyReply): Promise<unknown> {
  const name = request.is404 || isUploadUrl(request) ? undefined : otherDatacenter(datacenters, request.raw.url)
  if (name === undefined) return undefined
  const sender = senderOf(request.raw)
  // The other datacenter would know only the role.
  if (sender?.owner !== undefined || sender?.names !== undefined)
    throw new ApiError('forbidden', `${sender.name || 'an owner'} can use only this datacenter, and not ${name}`)
  const send = await askDatacenter(datacenters, name, request.raw, reply.raw)
  reply.hijack()
  // The other datacenter says whether its answer is stale.
  reply.removeHeader(staleHeader)
  await send(headersOf(reply))
  return reply
}
