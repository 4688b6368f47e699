/**
 * Serves the REST API on an `HttpListener`. Before a request reaches its route, a path that ends with a slash is
 * redirected, as in IPFS Cluster, and a request that this peer cannot answer yet is rejected. Created by
 * `agent/listeners/endpoints.ts`.
 */

import type { Logger } from '@quorate/base'
import { ApiError, blockFramesType, ndjsonType, RouteNotFoundError, staleHeader } from '@quorate/client/api'
import type { RestApiSection } from '@quorate/config'
import {
  answerKindOfRoute,
  askDatacenter,
  checkHook,
  cleanLocation,
  type EndpointContext,
  errorResponse,
  frameAnswers,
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
import { type DashboardLinks, dashboardRoutes, isDashboardPath } from '../dashboard/dashboard.ts'
import { DASHBOARD_DATA_PATHS, dashboardDataRoutes } from '../dashboard/data-routes.ts'
import { confirmReads } from './confirm-reads.ts'
import { ContentReader, type ContentReaderComponents } from './content-reader.ts'
import type { TicketComponents } from './download-ticket.ts'
import { addRoute } from './routes/add.ts'
import { agentRoutes } from './routes/agent.ts'
import { downloadUrlRoutes, isDownloadUrl } from './routes/download-urls.ts'
import { eventRoutes } from './routes/events.ts'
import { healthRoutes } from './routes/health.ts'
import { ipfsRoutes, type PrivacyComponents } from './routes/ipfs.ts'
import { peerRoutes } from './routes/peers.ts'
import { pinManyRoute } from './routes/pin-many.ts'
import { pinRoutes } from './routes/pins.ts'
import { sizeRoutes } from './routes/sizes.ts'
import { tokenRoutes, userTokenRoute } from './routes/tokens.ts'
import { trashRoutes } from './routes/trash.ts'
import { isUploadUrl, uploadUrlRoutes } from './routes/upload-urls.ts'
import { uploadRoutes } from './routes/uploads.ts'
import { isWebdav, WEBDAV_REALM } from './webdav-path.ts'

/**
 * The paths that can be served before the pinset is available, each with the startup phase that it needs. A value of
 * undefined means that the path can be served at once.
 */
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
  ['/workers', 'role'],
  ...DASHBOARD_DATA_PATHS.map((path) => [path, 'pinset'] as const)
])

function needOf(path: string): StartPhase | undefined {
  if (NEEDS.has(path) || isDashboardPath(path)) return NEEDS.get(path)
  if (path.startsWith('/agent/'))
    return /^\/agent\/(?:leave|force-leave|invit|admit)/.test(path) ? 'catalog' : 'network'
  return 'pinset'
}

export type AddRoutes = (server: RouteServer, parts: RestApiComponents, reader: ContentReader) => void

export interface RestApiComponents
  extends Gated,
    ContentReaderComponents,
    TicketComponents,
    DashboardLinks,
    PrivacyComponents {
  readonly peer: ClusterPeer
  /** Provides information about this node and the other nodes. If it is omitted, the `/agent` routes are not served. */
  readonly agent?: HttpAgent | undefined
  /**
   * The access tokens of the cluster. If they are omitted, no access token is valid and the `/tokens` routes are not
   * served.
   */
  readonly tokens?: AccessTokens | undefined
  /** The functions that register the routes of the features. @default none */
  readonly featureRoutes?: readonly AddRoutes[]
  readonly denyList?: DenyListSource
  readonly events?: ClusterEvents | undefined
  readonly logger: Logger
  /** Returns why requests for pins cannot be answered yet; undefined if the peer is ready. */
  readonly notReady: () => string | undefined
  /**
   * Returns why the peer is not healthy, even though it may still answer requests, or undefined if it is healthy. Used
   * for `/health/ready`.
   *
   * @default `notReady`
   */
  readonly healthProblem?: () => string | undefined
}

/** @param maxConnections - the maximum number of connections on each listening address */
export function createRestApi(parts: RestApiComponents, config: RestApiSection, maxConnections?: number): HttpListener {
  const endpoint = {
    name: 'the REST API',
    section: 'api.restapi',
    tokens: parts.tokens,
    roleFor: roleOfRoute,
    ruleFor: ruleOfRoute,
    isForAnyOrigin: isUploadUrl,
    takesBytePaths: isWebdav,
    // Office programs send OPTIONS before they have credentials. Its answer is the same for every path and tree.
    tokenRealmOf: ({ raw, method, headers }: FastifyRequest) =>
      isWebdav(raw.url) && (method !== 'OPTIONS' || headers.authorization !== undefined) ? WEBDAV_REALM : undefined,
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
  // Bodies of these types are not parsed here, because their routes read the request stream themselves.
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

  frameAnswers(app, answerKindOfRoute)
  holdDuringStart(app, parts, (request) => needOf(pathOf(request)))
  app.addHook(
    'onRequest',
    checkHook((request, reply) => {
      const path = pathOf(request.raw)
      const isDav = isWebdav(path)
      // The router also finds WebDAV for other spellings of its path, which were not authenticated as WebDAV.
      if (!isDav && isWebdav(request.routeOptions.url)) throw new RouteNotFoundError()
      if (isDav ? request.is404 : !METHODS.includes(request.method))
        throw new ApiError('method-not-allowed', `this API does not take ${request.method}`)
      const location = isDav || path === '/ui/' || path === '/ui/manual/' ? undefined : cleanLocation(request.raw)
      if (location !== undefined) return reply.code(307).header('Location', location).send()
      stopping.throwIfAborted()
      if (needOf(path) !== 'pinset') return undefined
      const reason = parts.notReady()
      if (reason !== undefined) throw new ApiError('not-ready', reason, { reason: 'starting' })
      // Two kinds of reads are not marked as stale here. Content under `/ipfs/` is never stale. `/allocations/<cid>`
      // confirms its read with a majority, and sets the header itself.
      if (request.method === 'GET' && !path.startsWith('/ipfs/') && !path.startsWith('/allocations/'))
        markIfStale(reply, parts)
      return undefined
    })
  )

  const datacenters = parts.agent?.datacenters
  if (datacenters !== undefined)
    app.addHook('onRequest', (request, reply, done) => {
      // A request without a query string cannot name another datacenter. This is the usual case, so it avoids the cost
      // of a promise.
      if (!request.raw.url?.includes('?')) done()
      else askOther(datacenters, request, reply).then((answered) => answered === undefined && done(), done)
    })

  if (parts.pins !== undefined) confirmReads(app, parts.pins, stopping)

  if (config.ui) dashboardRoutes(app, parts, config)
  // Requests about the node itself, such as the stream of its log, use a separate `RouteServer`, so that they continue
  // when the node's role as a server or client ends.
  const nodeServer = new RouteServer(app, stopping, report)
  if (parts.agent !== undefined) agentRoutes(nodeServer, parts.agent)
  nodeServer.refuseOtherMethods()
  const server = new RouteServer(app, stopping, report, parts.start)
  peerRoutes(server, parts.peer, parts.agent)
  pinRoutes(server, parts.peer, parts)
  pinManyRoute(server, parts.peer)
  trashRoutes(server, parts.peer)
  addRoute(server, parts.peer)
  uploadRoutes(server, parts, stopping)
  sizeRoutes(server, parts.peer)
  const reader = new ContentReader(parts, stopping)
  ipfsRoutes(server, parts.peer, parts, reader)
  downloadUrlRoutes(server, reader, parts, config)
  healthRoutes(server, parts.peer, parts.healthProblem ?? parts.notReady)
  userTokenRoute(server, config.basicAuthCredentials)
  if (parts.tokens !== undefined) tokenRoutes(server, parts.tokens)
  if (parts.tokens !== undefined) uploadUrlRoutes(server, parts.peer, parts.tokens, config.publicUrl)
  if (parts.events !== undefined) eventRoutes(server, parts.events)
  if (config.ui) dashboardDataRoutes(server, parts.peer, parts.events)
  for (const addRoutes of parts.featureRoutes ?? []) addRoutes(server, parts, reader)
  server.refuseOtherMethods()
}

/**
 * Forwards a request with `?dc=NAME` to that datacenter. A request that matches no local route is not forwarded,
 * because the access role that it requires is unknown.
 */
async function askOther(datacenters: HttpDatacenters, request: FastifyRequest, reply: FastifyReply): Promise<unknown> {
  const isLocal = request.is404 || isWebdav(request.raw.url) || isUploadUrl(request) || isDownloadUrl(request)
  const name = isLocal ? undefined : otherDatacenter(datacenters, request.raw.url)
  if (name === undefined) return undefined
  const sender = senderOf(request.raw)
  // Tokens for an owner or for some names are refused, because the other datacenter would learn only the token's role
  // and not its limits.
  if (sender?.owner !== undefined || sender?.names !== undefined)
    throw new ApiError('forbidden', `${sender.name || 'an owner'} can use only this datacenter, and not ${name}`)
  const send = await askDatacenter(datacenters, name, request.raw, reply.raw)
  reply.hijack()
  // Drop this peer's stale header, because the other datacenter sets its own.
  reply.removeHeader(staleHeader)
  await send(headersOf(reply))
  return reply
}
