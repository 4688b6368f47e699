/**
 * The HTTP listener that all endpoints of a peer use: fastify on one or more addresses. It checks the host, the origin, the credentials and the rate of
 * the requests, sets the CORS headers, and writes the access log. `connections.ts` limits the connections. An endpoint such as `rest/rest-api.ts` adds its
 * routes.
 */

import { rm, stat } from 'node:fs/promises'
import type { IncomingMessage, ServerResponse } from 'node:http'
import { connect } from 'node:net'
import { hostname } from 'node:os'
import type { Duplex } from 'node:stream'
import { Server as TlsServer } from 'node:tls'
import { errorMessage, type Logger, type Startable } from '@quorate/base'
import {
  type AccessRole,
  ApiError,
  hideTokenSecrets,
  pinLimits,
  RouteNotFoundError,
  UnauthorizedError
} from '@quorate/client/api'
import { decodeIdentity, type HttpApiSection, listenOptions } from '@quorate/config'
import type { AccessTokens } from '@quorate/ports'
import fastify, { type FastifyInstance, type FastifyReply, type FastifyRequest } from 'fastify'
import { AccessLog } from './access-log.ts'
import { AuditLog } from './audit-log.ts'
import {
  type AuthChallenge,
  actingAs,
  allowsAnybody,
  authenticate,
  checkRights,
  type LimitRule,
  rememberSender,
  type Sender,
  senderOf
} from './authenticate.ts'
import { type Certificate, readCertificate, watchCertificate } from './certificate.ts'
import { Connections } from './connections.ts'
import { anyOriginHeaders, corsHeaders, preflightHeaders } from './cors.ts'
import { codeOf, type ErrorResponse, retryAfter } from './error-response.ts'
import { clientOf, ignoredHost, rememberClient, TrustedProxies } from './forwarded.ts'
import { serveHttp2 } from './http2.ts'
import type { Libp2pSockets } from './libp2p-sockets.ts'
import { keepPrivate } from './private-answer.ts'
import { RateLimit } from './rate-limit.ts'
import { requestBudget } from './request-budget.ts'
import { hostRefusal, originRefusal, type WebAccessPolicy } from './web-access.ts'

/** How long running requests may continue when the listener stops. */
const DRAIN_MS = 1_000
const MAX_CONNECTIONS = 2048
/** Minimum time between two warnings about refused connections. */
const REFUSAL_REPORT_MS = 30_000
/** Limit of a request body in memory. Uploads are streamed and have no limit. */
const MAX_BODY_BYTES = 64 * 1024
/** Room for the URL of a request besides `max_header_bytes`. It may contain the longest name of a pin, with nine bytes for a character. */
const MAX_URL_BYTES = 9 * pinLimits.nameCharacters + 4096
/** Timeout of a TLS handshake if `read_header_timeout` is 0. */
const HANDSHAKE_TIMEOUT_MS = 120_000
const MIN_TLS_VERSION = 'TLSv1.2'

/** An endpoint, which adds its routes to the listener. */
export interface HttpEndpoint {
  /** The name in messages, such as `the REST API`. */
  readonly name: string
  /** The name of the configuration section, such as `api.restapi`. */
  readonly section: string
  /** The access tokens of the cluster. Without them none is valid. */
  readonly tokens?: AccessTokens | undefined
  /** A header that may contain an access token, besides `Authorization`. */
  readonly tokenHeader?: string
  /** Whether a path may have escaped bytes that are not UTF-8. The routes must then read it from the URL. */
  readonly takesBytePaths?: boolean
  /** Whether a client that reads nothing of its answer for `idle_timeout` is disconnected. Operators may leave a list in a pager. */
  readonly closesStalled?: boolean
  /** Whether clients may use HTTP/2 on the addresses with TLS. */
  readonly speaksHttp2?: boolean
  /** The role that the sender of a request needs. `none`: the request needs no credentials. */
  readonly roleFor: (request: FastifyRequest) => AccessRole | 'none'
  /** What the token of an owner, or one for some names, may do. @default nothing */
  readonly ruleFor?: (request: FastifyRequest) => LimitRule | undefined
  /** Whether web pages of every origin may send a request, which then needs no credentials. */
  readonly isForAnyOrigin?: (request: FastifyRequest) => boolean
  /** Creates the answer for an error. */
  readonly errorResponse: (error: unknown) => ErrorResponse
  /** Adds routes, and hooks that run after those of the listener. Called once for each address. */
  readonly register: (app: FastifyInstance, context: EndpointContext) => void
}

export interface EndpointContext {
  /** Aborts when the listener stops. The reason is the answer to later requests. */
  readonly stopping: AbortSignal
  /** Logs an error that the endpoint has answered itself. Errors caused by the client are not logged. */
  readonly report: (request: FastifyRequest, error: unknown) => void
}

export class HttpListener implements Startable {
  readonly #endpoint: HttpEndpoint
  readonly #config: HttpApiSection
  readonly #logger: Logger
  readonly #maxConnections: number
  readonly #proxies: TrustedProxies
  readonly #rateLimit: RateLimit
  /** The IP addresses of clients over libp2p. Their peer IDs cost nothing, so these cannot be limited. */
  readonly #ipOf = new WeakMap<Duplex, string>()
  readonly #stopping = new AbortController()
  readonly #apps: FastifyInstance[] = []
  #detached: Promise<FastifyInstance> | undefined
  #sockets: Libp2pSockets | undefined
  #accessLog: AccessLog | undefined
  #auditLog: AuditLog | undefined
  #certificate: Certificate | undefined
  #certificateTimer: NodeJS.Timeout | undefined
  #refusalReportedMs = Number.NEGATIVE_INFINITY

  /** @param maxConnections - for each address */
  constructor(endpoint: HttpEndpoint, config: HttpApiSection, logger: Logger, maxConnections = MAX_CONNECTIONS) {
    this.#endpoint = endpoint
    this.#config = config
    this.#logger = logger
    this.#maxConnections = maxConnections
    this.#proxies = new TrustedProxies(config.trustedProxies, (address) =>
      logger.warn(
        `${endpoint.name} ignores the X-Forwarded headers from ${address}. If that is your reverse proxy, add it to ${endpoint.section}.trusted_proxies`
      )
    )
    this.#rateLimit = new RateLimit(config)
  }

  /** Undefined if none is configured, and before `start`. */
  get auditLog(): AuditLog | undefined {
    return this.#auditLog
  }

  /** The multiaddrs of the listener, with the actual ports. */
  addresses(): readonly string[] {
    const overTcp = this.#apps.flatMap((app) =>
      app
        .addresses()
        .flatMap((address) =>
          typeof address === 'string'
            ? [`/unix${address}`]
            : [`/${address.family === 'IPv6' ? 'ip6' : 'ip4'}/${address.address}/tcp/${address.port}`]
        )
    )
    return [...overTcp, ...(this.#sockets?.addresses ?? [])]
  }

  /** @throws {Error} if an address is in use or a certificate cannot be read */
  async start(): Promise<void> {
    const { auditLogFile, auditLogMegabytes, httpLogFile, httpListenMultiaddress } = this.#config
    if (httpLogFile !== undefined) this.#accessLog = new AccessLog(httpLogFile, this.#logger)
    if (auditLogFile !== undefined)
      this.#auditLog = new AuditLog(auditLogFile, auditLogMegabytes * 1_000_000, this.#logger)
    for (const address of httpListenMultiaddress) {
      try {
        const socketFile = /^\/unix(\/.*)$/s.exec(address)?.[1]
        if (socketFile !== undefined) await removeDeadSocket(socketFile)
        // Clients speak plain HTTP through a Unix socket, which does not leave this machine.
        const app = await this.#createApp({ isSecure: socketFile === undefined, isUnix: socketFile !== undefined })
        this.#apps.push(app)
        const place = socketFile === undefined ? listenOptions(address) : { path: socketFile }
        // A client that finds the queue full tries again only after a second or more.
        await app.listen({ ...place, backlog: MAX_CONNECTIONS })
      } catch (error) {
        await this.stop()
        throw new Error(`Cannot serve ${this.#endpoint.name} on ${address}: ${errorMessage(error)}`, { cause: error })
      }
    }
    await this.#listenOverLibp2p()
    if (this.#certificate !== undefined) this.#followRenewals(this.#certificate)
  }

  /** New connections use a renewed certificate. If it is invalid, they use the old one. */
  #followRenewals(current: Certificate): void {
    const { name } = this.#endpoint
    this.#certificateTimer = watchCertificate(current, (found) => {
      if (typeof found === 'string') {
        this.#logger.error(`${name} keeps its old certificate, because it cannot use the new one: ${found}`)
        return
      }
      for (const { server } of this.#apps)
        if (server instanceof TlsServer) server.setSecureContext({ ...found, minVersion: MIN_TLS_VERSION })
      this.#logger.info(`${name} uses the new certificate in ${found.certFile}`)
    })
  }

  /** Serves the API over libp2p too, if this is configured. */
  async #listenOverLibp2p(): Promise<void> {
    const { libp2pListenMultiaddress: listen, id, privateKey } = this.#config
    if (listen.length === 0) return
    try {
      const identity = decodeIdentity(id, privateKey, this.#endpoint.section)
      const { listenOverLibp2p } = await import('./libp2p-sockets.ts')
      // libp2p encrypts the connection.
      const app = await this.#createApp({ isSecure: false })
      this.#apps.push(app)
      const onSocket = (socket: Duplex, ip: string): void => {
        this.#ipOf.set(socket, ip)
        app.server.emit('connection', socket)
      }
      this.#sockets = await listenOverLibp2p({ listen, privateKey: identity.privateKey, onSocket })
    } catch (error) {
      await this.stop()
      throw new Error(`Cannot serve ${this.#endpoint.name} on ${listen.join(', ')}: ${errorMessage(error)}`, {
        cause: error
      })
    }
  }

  /** Answers requests that come another way than through the addresses, with the sender that `rememberSender` has set. Call `stop` at the end. */
  readonly answer = (request: IncomingMessage, response: ServerResponse): void => {
    this.#detached ??= this.#createApp().then((app) => {
      this.#apps.push(app)
      return app
    })
    this.#detached.then(
      (app) => app.routing(request, response),
      () => response.destroy()
    )
  }

  /** Rejects new requests, waits up to `DRAIN_MS` for running ones, then closes all connections. */
  async stop(): Promise<void> {
    this.#stopping.abort(new ApiError('shutting-down', 'the peer is shutting down'))
    const force = setTimeout(() => {
      for (const app of this.#apps) app.server.closeAllConnections()
    }, DRAIN_MS)
    await Promise.all(this.#apps.map((app) => app.close()))
    await this.#sockets?.stop()
    // The server of the sockets has no address, so fastify does not close it.
    for (const app of this.#apps) if (app.server.address() === null) app.server.close()
    clearTimeout(force)
    clearInterval(this.#certificateTimer)
    await this.#accessLog?.close()
  }

  async #createApp(options: { isSecure: boolean; isUnix?: boolean } = { isSecure: true }): Promise<FastifyInstance> {
    const config = this.#config
    const endpoint = this.#endpoint
    const { sslCertFile, sslKeyFile, readTimeoutMs, readHeaderTimeoutMs, idleTimeoutMs, writeTimeoutMs } = config
    const connections = new Connections(
      {
        maxConnections: this.#maxConnections,
        idleTimeoutMs,
        readTimeoutMs,
        writeTimeoutMs,
        closesStalled: endpoint.closesStalled === true
      },
      [readTimeoutMs, readHeaderTimeoutMs],
      endpoint.errorResponse,
      () => this.#reportRefusal()
    )
    const http = {
      maxHeaderSize: config.maxHeaderBytes + MAX_URL_BYTES,
      // By default Node checks its timeouts only every 30 seconds.
      connectionsCheckingInterval: connections.sweepIntervalMs,
      // `#admit` rejects requests without a Host header, with a better message.
      requireHostHeader: false
    }
    const isSecure = options.isSecure && sslCertFile !== undefined && sslKeyFile !== undefined
    if (isSecure) this.#certificate ??= await readCertificate(sslCertFile, sslKeyFile)
    const app = fastify({
      ...(isSecure
        ? {
            https: {
              ...http,
              handshakeTimeout: readHeaderTimeoutMs || HANDSHAKE_TIMEOUT_MS,
              ...this.#certificate,
              minVersion: MIN_TLS_VERSION
            }
          }
        : { http }),
      keepAliveTimeout: idleTimeoutMs,
      requestTimeout: readTimeoutMs,
      bodyLimit: MAX_BODY_BYTES,
      exposeHeadRoutes: false,
      forceCloseConnections: 'idle',
      // Fastify's own answer has no error code of the API.
      return503OnClosing: false,
      routerOptions: { maxParamLength: 1024 },
      // The router refuses a path that is not UTF-8. The first hook restores the bytes.
      ...(endpoint.takesBytePaths && { rewriteUrl: ({ url = '/' }: IncomingMessage) => routable(url) }),
      // No route has a JSON schema. Without this option Fastify loads its compilers for them.
      schemaController: { compilersFactory: { buildValidator: noSchemas, buildSerializer: noSchemas } },
      // Answers requests that fastify rejects before the hooks.
      frameworkErrors: (error: Error, _request: FastifyRequest, reply: FastifyReply) => this.#answerError(reply, error),
      clientErrorHandler: (error: NodeJS.ErrnoException, socket: Parameters<Connections['refuseUnreadable']>[1]) =>
        connections.refuseUnreadable(error, socket)
    } as Parameters<typeof fastify>[0]) as unknown as FastifyInstance
    if (endpoint.takesBytePaths)
      app.addHook('onRequest', (request, _reply, done) => {
        request.raw.url = request.originalUrl
        done()
      })
    app.server.headersTimeout = readHeaderTimeoutMs
    connections.watch(app.server, isSecure)
    if (isSecure && endpoint.speaksHttp2 === true)
      serveHttp2(app.server, {
        connections,
        answer: app.routing,
        maxHeaderBytes: http.maxHeaderSize,
        maxBodyBytes: MAX_BODY_BYTES,
        readHeaderTimeoutMs,
        idleTimeoutMs,
        stopping: this.#stopping.signal,
        drainMs: DRAIN_MS
      })

    const policy: WebAccessPolicy = { ...config, section: endpoint.section, hostname: hostname() }
    // See `hostRefusal`.
    const checksHost = !isSecure && allowsAnybody(config)
    let acceptedHost: string | undefined
    /** Nearly all requests have the same host as the one before. */
    const checkHost = (host: string, request: IncomingMessage): void => {
      if (!checksHost || host === acceptedHost) return
      const fault = hostRefusal(policy, host)
      if (fault !== undefined) throw this.#refusal(fault, request)
      acceptedHost = host
    }
    const ownHeaders = Object.entries(config.headers)
    app.addHook(
      'onRequest',
      atOnce((request, reply) => {
        rememberClient(request.raw, this.#proxies.clientOf(request.raw, options.isUnix))
        this.#accessLog?.watch(reply)
        for (const [name, values] of ownHeaders) reply.header(name, [...values])
        return this.#admit(policy, checkHost, request, reply)
      })
    )
    if (config.trustedProxies.length > 0) app.addHook('onSend', addPrefix)
    app.setNotFoundHandler(() => {
      throw new RouteNotFoundError()
    })
    app.setErrorHandler((error, request, reply) => {
      this.#report(request, asApiError(error))
      return this.#answerError(reply, error)
    })
    endpoint.register(app, {
      stopping: this.#stopping.signal,
      report: (request, error) => this.#report(request, error)
    })
    await app.ready()
    return app
  }

  /** Checks a request. Throws if it is rejected, answers it if it is a preflight request, and otherwise lets it pass. */
  #admit(
    policy: WebAccessPolicy,
    checkHost: (host: string, request: IncomingMessage) => void,
    request: FastifyRequest,
    reply: FastifyReply
  ): Checked {
    const { raw } = request
    const { method = 'GET' } = raw
    const client = clientOf(raw)
    const { host: ownHost, origin } = raw.headers
    if (ownHost === undefined && raw.httpVersion === '1.1')
      throw new ApiError('bad-request', 'the request has no Host header, which HTTP/1.1 needs')
    // Both names are checked, because a proxy may pass on an `X-Forwarded-Host` that a web page has set.
    if (ownHost !== undefined) checkHost(ownHost, raw)
    if (client.host !== undefined) {
      checkHost(client.host, raw)
      raw.headers.host = client.host
    }
    const { host } = raw.headers

    if (this.#endpoint.isForAnyOrigin?.(request) === true) {
      reply.headers(anyOriginHeaders)
      if (method === 'OPTIONS') return reply.code(204).send()
      const refusal = this.#rateLimit.take(this.#ipOf.get(raw.socket) ?? client.address)
      if (refusal !== undefined) throw refusal
      return undefined
    }
    const cors = {
      origin,
      method,
      requestMethod: header(raw, 'access-control-request-method'),
      requestHeaders: header(raw, 'access-control-request-headers')
    }
    if (method === 'OPTIONS' && cors.requestMethod !== undefined)
      return reply.code(204).headers(preflightHeaders(this.#config, cors)).send()

    const [fetchSite, fetchDest] = [header(raw, 'sec-fetch-site'), header(raw, 'sec-fetch-dest')]
    const originFault = originRefusal(policy, { method, host, isHttps: client.isHttps, origin, fetchSite, fetchDest })
    if (originFault !== undefined) throw this.#refusal(originFault, raw)

    const role = this.#endpoint.roleFor(request)
    const { tokens, tokenHeader } = this.#endpoint
    // Only a request of another datacenter has a sender by now. Its connection has proved that it comes from a peer.
    const peer = senderOf(raw)
    const isPublic = role === 'none' || method === 'OPTIONS'
    const admitSender = (sender: Sender | AuthChallenge | undefined): undefined => {
      if (peer === undefined) {
        const known = sender === undefined || 'challenge' in sender ? undefined : sender
        const refusal = this.#rateLimit.take(this.#ipOf.get(raw.socket) ?? client.address, known)
        if (refusal !== undefined) {
          reply.headers(corsHeaders(this.#config, cors))
          throw refusal
        }
      }
      if (sender !== undefined && role !== 'none') {
        if ('challenge' in sender) {
          reply.header('WWW-Authenticate', sender.challenge)
          throw new UnauthorizedError(sender.message)
        }
        if (sender.name !== '' && peer === undefined) keepPrivate(reply.raw)
        if (role === 'admin') this.#auditLog?.watch(reply, sender)
        const acting = actingAs(sender, raw)
        checkRights(acting, role, () => this.#endpoint.ruleFor?.(request))
        if (sender.owner !== undefined || method === 'POST')
          requestBudget.begin(sender.owner && `the owner ${sender.owner}`, reply.raw)
        rememberSender(raw, acting)
      }
      reply.headers(corsHeaders(this.#config, cors))
    }
    const sender = isPublic ? undefined : (peer ?? authenticate(this.#config, tokens, raw, tokenHeader))
    if (!(sender instanceof Promise)) return admitSender(sender)
    return sender.then((checked) => {
      // A route would wait forever for the end of a connection that has already closed.
      if (raw.socket.destroyed) throw new ApiError('bad-request', 'the connection has closed')
      return admitSender(checked)
    })
  }

  /** For a host or an origin that is refused. A proxy that is not trusted may be the cause. */
  #refusal(fault: string, request: IncomingMessage): ApiError {
    const ignored = ignoredHost(request, this.#endpoint.section)
    return new ApiError('forbidden', ignored === undefined ? fault : `${fault}. ${ignored}`)
  }

  #answerError(reply: FastifyReply, error: unknown): FastifyReply {
    const { status, headers, body } = this.#endpoint.errorResponse(asApiError(error))
    // As bytes, because fastify adds a charset to text.
    return reply
      .code(status)
      .headers({ ...retryAfter(error, status), ...headers })
      .send(Buffer.from(hideTokenSecrets(body)))
  }

  #reportRefusal(): void {
    const nowMs = performance.now()
    if (nowMs - this.#refusalReportedMs < REFUSAL_REPORT_MS) return
    this.#refusalReportedMs = nowMs
    this.#logger.warn(
      { open: this.#maxConnections },
      `too many connections to ${this.#endpoint.name}: new ones are closed`
    )
  }

  /** Logs errors without an API code, unless the client has disconnected. */
  #report(request: FastifyRequest, error: unknown): void {
    if (codeOf(error) !== 'internal' || request.raw.destroyed) return
    const stack = String(error instanceof Error ? error.stack : error)
    this.#logger.error(
      { method: request.method, url: hideTokenSecrets(request.url), error: hideTokenSecrets(stack) },
      'a request failed'
    )
  }
}

/** Puts the path that a proxy has removed before the paths in an answer. */
function addPrefix({ raw }: FastifyRequest, reply: FastifyReply, _payload: unknown, done: () => void): void {
  const { prefix } = clientOf(raw)
  for (const name of ['location', 'content-location']) {
    const target = reply.getHeader(name)
    if (prefix !== undefined && typeof target === 'string' && /^\/(?!\/)/.test(target))
      reply.header(name, prefix + target)
  }
  done()
}

/** Removes the file of a Unix socket that a killed process has left. The address of a running process stays in use. */
async function removeDeadSocket(file: string): Promise<void> {
  const found = await stat(file).catch(() => undefined)
  if (found?.isSocket() !== true) return
  const isDead = await new Promise<boolean>((resolve) => {
    const socket = connect(file, () => resolve(false))
    socket.on('error', (error: NodeJS.ErrnoException) => resolve(error.code === 'ECONNREFUSED'))
    socket.on('connect', () => socket.destroy())
  })
  if (isDead) await rm(file, { force: true })
}

/** The reply if a check has answered the request, undefined if the request passes, or a promise that it passes. */
type Checked = FastifyReply | undefined | Promise<undefined>

/**
 * A hook that waits only if its check returns a promise, so that most requests need none.
 *
 * @param check - throws or rejects if the request is refused
 */
export function atOnce(check: (request: FastifyRequest, reply: FastifyReply) => Checked) {
  return (request: FastifyRequest, reply: FastifyReply, done: (error?: Error) => void): void => {
    let answered: Checked
    try {
      answered = check(request, reply)
    } catch (error) {
      done(error as Error)
      return
    }
    if (answered === undefined) done()
    else if (answered instanceof Promise) answered.then(() => done(), done)
  }
}

/** The path of a request, without the query. */
export const pathOf = (request: IncomingMessage): string => (request.url ?? '/').split('?', 1)[0]!

function header(request: IncomingMessage, name: string): string | undefined {
  const value = request.headers[name]
  return Array.isArray(value) ? value.join(', ') : value
}

/** Converts fastify's own errors, which have other codes. */
function asApiError(error: unknown): unknown {
  const { statusCode, code } = error as { statusCode?: number; code?: string }
  if (error instanceof ApiError || typeof code !== 'string' || !code.startsWith('FST_')) return error
  const kind =
    statusCode === 413 ? 'too-large' : statusCode !== undefined && statusCode < 500 ? 'bad-request' : 'internal'
  return new ApiError(kind, errorMessage(error), { cause: error })
}

function noSchemas(): never {
  throw new Error('the routes of an endpoint have no JSON schemas')
}

const routable = (url: string): string => (url.includes('%') ? url.replace(/%(?=[89a-f][\da-f])/gi, '%25') : url)
