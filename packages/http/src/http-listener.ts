/**
 * The HTTP listener on which the endpoints of a peer are built. It runs Fastify on one or more addresses. For each
 * request it checks the host, the origin, the credentials and the rate limit, sets the CORS headers and writes the
 * access log. `connections.ts` limits the number of connections.
 *
 * An endpoint, such as the REST API in `service/src/api/rest/rest-api.ts`, only adds its routes.
 */

import { rm, stat } from 'node:fs/promises'
import type { IncomingMessage, ServerResponse } from 'node:http'
import { connect } from 'node:net'
import { hostname } from 'node:os'
import { dirname } from 'node:path'
import type { Duplex } from 'node:stream'
import { Server as TlsServer } from 'node:tls'
import { descriptorsFor, errorMessage, type Logger, type Startable } from '@quorate/base'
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
  authenticateToken,
  checkRights,
  type LimitRule,
  rememberSender,
  type Sender,
  senderOf
} from './authenticate.ts'
import { beforeHead } from './before-head.ts'
import { type Certificate, readCertificate, watchCertificate } from './certificate.ts'
import { Connections, closeInStages } from './connections.ts'
import { anyOriginHeaders, corsHeaders, preflightHeaders } from './cors.ts'
import { codeOf, type ErrorResponse, retryAfter } from './error-response.ts'
import { callerOf, ignoredHost, rememberCaller, TrustedProxies } from './forwarded.ts'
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
/**
 * Maximum size of a request body that is read into memory. Uploads are streamed, so this limit does not apply to them.
 */
const MAX_BODY_BYTES = 64 * 1024
/**
 * Space allowed for the request URL, in addition to `max_header_bytes`. The URL must be able to contain the longest
 * allowed pin name, in which each character can take nine bytes when percent-encoded.
 */
const MAX_URL_BYTES = 9 * pinLimits.nameCharacters + 4096
/** Timeout of a TLS handshake if `read_header_timeout` is 0. */
const HANDSHAKE_TIMEOUT_MS = 120_000
const MIN_TLS_VERSION = 'TLSv1.2'

/** Describes one HTTP API to the listener: its routes, its access rules and its error format. */
export interface HttpEndpoint {
  /** The name in messages, such as `the REST API`. */
  readonly name: string
  /** The name of the configuration section, such as `api.restapi`. */
  readonly section: string
  /** The access tokens of the cluster. If omitted, every access token is refused. */
  readonly tokens?: AccessTokens | undefined
  /** Another header, besides `Authorization`, that may contain an access token. */
  readonly tokenHeader?: string
  /**
   * Whether a path may contain percent-encoded bytes that are not valid UTF-8. If so, the routes must read the path
   * from the raw URL.
   */
  readonly takesBytePaths?: boolean | ((url: string) => boolean)
  /**
   * Returns a realm if the request needs an access token, whatever other credentials and `anonymous_role` allow.
   * Without a token, it gets a Basic challenge with that realm.
   */
  readonly tokenRealmOf?: (request: FastifyRequest) => string | undefined
  /**
   * Whether to disconnect a caller that has read nothing of its response for `idle_timeout`. Not every API wants this,
   * because an operator may leave a long list open in a pager such as `less`.
   */
  readonly closesStalled?: boolean
  /** Whether callers may use HTTP/2 on the addresses that have TLS. */
  readonly speaksHttp2?: boolean
  /** Returns the access role that a request requires, or `none` if it needs no credentials. */
  readonly roleFor: (request: FastifyRequest) => AccessRole | 'none'
  /**
   * Returns the route's rule for limited tokens, which are the tokens of owners and the tokens that are restricted to
   * certain IPNS names. If the route has no such rule, it refuses limited tokens.
   */
  readonly ruleFor?: (request: FastifyRequest) => LimitRule | undefined
  /** Whether web pages of any origin may send this request. Such a request needs no credentials. */
  readonly isForAnyOrigin?: (request: FastifyRequest) => boolean
  /** Creates the answer for an error. */
  readonly errorResponse: (error: unknown) => ErrorResponse
  /**
   * Adds the endpoint's routes and hooks. Its hooks run after the listener's own. Called once for each listen address.
   */
  readonly register: (app: FastifyInstance, context: EndpointContext) => void
}

export interface EndpointContext {
  /** Aborts when the listener stops. The abort reason is the error to send for requests that arrive afterwards. */
  readonly stopping: AbortSignal
  /** Logs an error for which the endpoint has already sent a response. Only unexpected internal errors are logged. */
  readonly report: (request: FastifyRequest, error: unknown) => void
}

export class HttpListener implements Startable {
  readonly #endpoint: HttpEndpoint
  readonly #config: HttpApiSection
  readonly #logger: Logger
  readonly #maxConnections: number
  readonly #proxies: TrustedProxies
  readonly #rateLimit: RateLimit
  /**
   * The IP address behind each socket that came in over libp2p. The rate limit applies to this address, and not to the
   * caller's peer ID. A caller could otherwise evade the limit by creating new peer IDs.
   */
  readonly #ipOf = new WeakMap<Duplex, string>()
  readonly #stopping = new AbortController()
  readonly #apps: FastifyInstance[] = []
  #detached: Promise<FastifyInstance> | undefined
  #sockets: Libp2pSockets | undefined
  #accessLog: AccessLog | undefined
  #auditLog: AuditLog | undefined
  /** Records the changes that admins make as owners, if this listener has no audit log of its own. */
  fallbackAuditLog: AuditLog | undefined
  #certificate: Certificate | undefined
  #certificateTimer: NodeJS.Timeout | undefined
  #refusalReportedMs = Number.NEGATIVE_INFINITY

  /** @param maxConnections - the connection limit for each listen address */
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

  /** The audit log. Undefined before `start`, or if no audit log is configured. */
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
        if (socketFile !== undefined) {
          // This throws ENOENT if the socket's folder is missing, which `listen` would report as a denied permission.
          await stat(dirname(socketFile))
          await removeDeadSocket(socketFile)
        }
        // A Unix socket does not use TLS, because its traffic never leaves this machine.
        const app = await this.#createApp({ isSecure: socketFile === undefined, isUnix: socketFile !== undefined })
        this.#apps.push(app)
        const place = socketFile === undefined ? listenOptions(address) : { path: socketFile }
        // Use a long accept queue. A caller that finds the queue full retries only after a second or more.
        await app.listen({ ...place, backlog: MAX_CONNECTIONS })
      } catch (error) {
        await this.stop()
        throw new Error(`Cannot serve ${this.#endpoint.name} on ${address}: ${errorMessage(error)}`, { cause: error })
      }
    }
    await this.#listenOverLibp2p()
    if (this.#certificate !== undefined) this.#followRenewals(this.#certificate)
  }

  /**
   * Watches the certificate files and uses a renewed certificate for new connections. If the new certificate is
   * invalid, the old one stays in use.
   */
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
      // TLS is not needed, because libp2p encrypts the connection.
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

  /**
   * Handles a request that did not arrive on a listen address, such as a request from another datacenter. The identity
   * of whoever sent it must already be stored on the request with `rememberSender`.
   *
   * Code that uses this function must call `stop` when it is done, even if it never called `start`.
   */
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
    // Fastify does not close a server that never listened on an address, such as the server for libp2p sockets.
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
    const { takesBytePaths } = endpoint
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
      // Fastify's built-in 503 response lacks the API's error code.
      return503OnClosing: false,
      routerOptions: { maxParamLength: 1024 },
      // Fastify's router rejects a path whose percent-encoded bytes are not valid UTF-8. So each escape of a non-ASCII
      // byte is escaped again before routing: `%ff` becomes `%25ff`. The first hook restores the original URL.
      ...(takesBytePaths && {
        rewriteUrl: ({ url = '/' }: IncomingMessage) =>
          takesBytePaths === true || takesBytePaths(url) ? routable(url) : url
      }),
      // No route has a JSON schema. This option keeps Fastify from loading its schema compilers.
      schemaController: { compilersFactory: { buildValidator: noSchemas, buildSerializer: noSchemas } },
      // Answers requests that Fastify rejects before any hook runs.
      frameworkErrors: (error: Error, _request: FastifyRequest, reply: FastifyReply) => this.#answerError(reply, error),
      clientErrorHandler: (error: NodeJS.ErrnoException, socket: Parameters<Connections['refuseUnreadable']>[1]) =>
        connections.refuseUnreadable(error, socket)
    } as Parameters<typeof fastify>[0]) as unknown as FastifyInstance
    if (takesBytePaths)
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
    // The host check prevents DNS rebinding. That attack fails anyway with TLS, or if every request needs credentials
    // (see `hostRefusal`).
    const checksHost = !isSecure && allowsAnybody(config)
    let acceptedHost: string | undefined
    /**
     * Throws if the host name is not allowed. The last accepted host is cached, because nearly all requests use the
     * same host.
     */
    const checkHost = (host: string, request: IncomingMessage): void => {
      if (!checksHost || host === acceptedHost) return
      const fault = hostRefusal(policy, host)
      if (fault !== undefined) throw this.#refusal(fault, request)
      acceptedHost = host
    }
    const ownHeaders = Object.entries(config.headers)
    app.addHook(
      'onRequest',
      checkHook((request, reply) => {
        rememberCaller(request.raw, this.#proxies.callerOf(request.raw, options.isUnix))
        addPrefix(reply.raw, callerOf(request.raw).prefix)
        this.#accessLog?.watch(reply)
        for (const [name, values] of ownHeaders) reply.header(name, [...values])
        return this.#admit(policy, checkHost, request, reply)
      })
    )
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

  /**
   * Applies the host, origin, rate limit and permission checks to a request. Throws if the request is rejected. A CORS
   * preflight request is answered here. Any other request continues to its route.
   */
  #admit(
    policy: WebAccessPolicy,
    checkHost: (host: string, request: IncomingMessage) => void,
    request: FastifyRequest,
    reply: FastifyReply
  ): Checked {
    const { raw } = request
    const { method = 'GET' } = raw
    const client = callerOf(raw)
    const { host: ownHost, origin } = raw.headers
    if (ownHost === undefined && raw.httpVersion === '1.1')
      throw new ApiError('bad-request', 'the request has no Host header, which HTTP/1.1 needs')
    // Check both `Host` and `X-Forwarded-Host`, because a proxy may pass on an `X-Forwarded-Host` that a web page has
    // set.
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
      requestMethod: raw.headers['access-control-request-method'],
      requestHeaders: raw.headers['access-control-request-headers']
    }
    if (method === 'OPTIONS' && cors.requestMethod !== undefined)
      return reply.code(204).headers(preflightHeaders(this.#config, cors)).send()

    const fetchSite = raw.headers['sec-fetch-site']?.toString()
    const fetchDest = raw.headers['sec-fetch-dest']?.toString()
    const originFault = originRefusal(policy, { method, host, isHttps: client.isHttps, origin, fetchSite, fetchDest })
    if (originFault !== undefined) throw this.#refusal(originFault, raw)

    const role = this.#endpoint.roleFor(request)
    const { tokens, tokenHeader } = this.#endpoint
    const realm = this.#endpoint.tokenRealmOf?.(request)
    // A WebDAV client or its proxy may send a whole file before it reads a refusal.
    if (realm !== undefined && method === 'PUT') closeInStages(raw, reply.raw)
    // Credentials have not been checked yet, so the request has a sender only if it comes from another datacenter. Such
    // a request needs no credentials, because its connection has already proved that it comes from a peer.
    const peer = realm === undefined ? senderOf(raw) : undefined
    const isPublic = role === 'none' || (method === 'OPTIONS' && realm === undefined)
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
        // Only an admin can act as an owner.
        if (acting !== sender && role !== 'read' && (role !== 'admin' || this.#auditLog === undefined))
          (this.#auditLog ?? this.fallbackAuditLog)?.watch(reply, sender, acting.owner)
        checkRights(acting, role, () => this.#endpoint.ruleFor?.(request))
        if (sender.owner !== undefined || method === 'POST' || method === 'PUT')
          requestBudget.begin(sender.owner && `the owner ${sender.owner}`, reply.raw)
        rememberSender(raw, acting)
      }
      reply.headers(corsHeaders(this.#config, cors))
    }
    // A browser that is asked for credentials at `/folder` would send them to every path, not only below `/folder/`.
    // Any web page can make a browser send GET, HEAD and POST, so those are redirected before any challenge.
    if (realm !== undefined && ['GET', 'HEAD', 'POST'].includes(method) && pathOf(raw).lastIndexOf('/') === 0)
      return reply
        .code(307)
        .header('Location', `${pathOf(raw)}/`)
        .send()
    const identify = () =>
      realm === undefined ? authenticate(this.#config, tokens, raw, tokenHeader) : authenticateToken(tokens, raw, realm)
    const sender = isPublic ? undefined : (peer ?? identify())
    if (!(sender instanceof Promise)) return admitSender(sender)
    return sender.then((checked) => {
      // The connection may have closed while the token was being verified. The route must not run then, because it
      // would wait forever for a `close` event that has already fired.
      if (raw.socket.destroyed) throw new ApiError('bad-request', 'the connection has closed')
      return admitSender(checked)
    })
  }

  /** Builds the error for a refused host or origin. It adds a hint if an untrusted proxy may be the cause. */
  #refusal(fault: string, request: IncomingMessage): ApiError {
    const ignored = ignoredHost(request, this.#endpoint.section)
    return new ApiError('forbidden', ignored === undefined ? fault : `${fault}. ${ignored}`)
  }

  #answerError(reply: FastifyReply, error: unknown): FastifyReply {
    const { status, headers, body } = this.#endpoint.errorResponse(asApiError(error))
    // Send the body as bytes, because for a string Fastify would add a charset to the content type.
    return reply
      .code(status)
      .headers({ ...retryAfter(error, status), ...headers })
      .send(Buffer.from(hideTokenSecrets(body)))
  }

  #reportRefusal(): void {
    const nowMs = performance.now()
    if (nowMs - this.#refusalReportedMs < REFUSAL_REPORT_MS) return
    this.#refusalReportedMs = nowMs
    const advice =
      descriptorsFor('http') < this.#maxConnections ? '. Raise the limit of open files (ulimit -n) to allow more' : ''
    this.#logger.warn(
      { open: Math.min(this.#maxConnections, descriptorsFor('http')) },
      `too many connections to ${this.#endpoint.name}: new ones are closed${advice}`
    )
  }

  /**
   * Logs an unexpected error, which is one with the API code `internal`. Nothing is logged if the caller has
   * disconnected.
   */
  #report(request: FastifyRequest, error: unknown): void {
    if (codeOf(error) !== 'internal' || request.raw.destroyed) return
    const stack = String(error instanceof Error ? error.stack : error)
    this.#logger.error(
      { method: request.method, url: hideTokenSecrets(request.url), error: hideTokenSecrets(stack) },
      'a request failed'
    )
  }
}

/**
 * A reverse proxy may remove a prefix from the path of a request before passing it on. This adds that prefix to the
 * `Location` and `Content-Location` headers of the response, so that they are correct for the caller.
 */
function addPrefix(response: ServerResponse, prefix: string | undefined): void {
  if (prefix === undefined) return
  beforeHead(response, () => {
    for (const name of ['location', 'content-location']) {
      const target = response.getHeader(name)
      if (typeof target === 'string' && /^\/(?!\/)/.test(target)) response.setHeader(name, prefix + target)
    }
  })
}

/**
 * Removes a Unix socket file that a killed process left behind. If a process still listens on the socket, the file is
 * kept, and listening on it will fail.
 */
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

/**
 * The result of a request check: the reply if the check has sent a response itself, undefined if the request may
 * continue, or a promise that resolves when it may continue.
 */
type Checked = FastifyReply | undefined | Promise<undefined>

/**
 * Turns a check into a Fastify hook. The hook completes synchronously unless the check returns a promise, so most
 * requests avoid the cost of a promise.
 *
 * @param check - throws or rejects if the request is refused
 */
export function checkHook(check: (request: FastifyRequest, reply: FastifyReply) => Checked) {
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
export function pathOf({ url = '/' }: IncomingMessage): string {
  const question = url.indexOf('?')
  return question === -1 ? url : url.slice(0, question)
}

/** Converts an error of Fastify (with a code `FST_…`) into an `ApiError`. Other errors are returned unchanged. */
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
