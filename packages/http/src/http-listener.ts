/**
 * The HTTP listener on which the endpoints of a peer are built. It runs Fastify on one or more addresses, and writes
 * the access log. `admission.ts` checks each request, and `connections.ts` limits the number of connections.
 *
 * An endpoint, such as the REST API in `service/src/api/rest/rest-api.ts`, only adds its routes.
 */

import { rm, stat } from 'node:fs/promises'
import type { IncomingMessage, ServerResponse } from 'node:http'
import { connect } from 'node:net'
import { dirname } from 'node:path'
import type { Duplex } from 'node:stream'
import { Server as TlsServer } from 'node:tls'
import { descriptorsFor, errorMessage, type Logger, type Startable } from '@quorate/base'
import { ApiError, hideTokenSecrets, pinLimits, RouteNotFoundError } from '@quorate/client/api'
import { decodeIdentity, listenOptions } from '@quorate/config'
import fastify, { type FastifyInstance, type FastifyReply, type FastifyRequest } from 'fastify'
import { AccessLog } from './access-log.ts'
import { Admission, checkHook } from './admission.ts'
import { AuditLog } from './audit-log.ts'
import { anonymousRole, type GuardedSection } from './authenticate.ts'
import { beforeHead } from './before-head.ts'
import { type Certificate, readCertificate, watchCertificate } from './certificate.ts'
import { Connections } from './connections.ts'
import type { HttpEndpoint } from './endpoint.ts'
import { codeOf, retryAfter } from './error-response.ts'
import { callerOf, rememberCaller, TrustedProxies } from './forwarded.ts'
import { serveHttp2 } from './http2.ts'
import type { Libp2pSockets } from './libp2p-sockets.ts'
import { LocalCallers } from './local/local-callers.ts'

export { checkHook, pathOf } from './admission.ts'
export type { EndpointContext, HttpEndpoint } from './endpoint.ts'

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

export class HttpListener implements Startable {
  readonly #endpoint: HttpEndpoint
  readonly #config: GuardedSection
  readonly #logger: Logger
  readonly #maxConnections: number
  readonly #proxies: TrustedProxies
  readonly #admission: Admission
  readonly #local: LocalCallers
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
  constructor(endpoint: HttpEndpoint, config: GuardedSection, logger: Logger, maxConnections = MAX_CONNECTIONS) {
    this.#endpoint = endpoint
    this.#config = config
    this.#logger = logger
    this.#maxConnections = maxConnections
    this.#proxies = new TrustedProxies(config.trustedProxies, (address) =>
      logger.warn(
        `${endpoint.name} ignores the X-Forwarded headers from ${address}. If that is your reverse proxy, add it to ${endpoint.section}.trusted_proxies`
      )
    )
    this.#local = new LocalCallers(config.adminGroup ?? '')
    this.#admission = new Admission(endpoint, config, this, this.#local)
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
        const app = await this.#createApp({ isSecure: socketFile === undefined, socketFile })
        this.#apps.push(app)
        const place = socketFile === undefined ? listenOptions(address) : { path: socketFile }
        // Use a long accept queue. A caller that finds the queue full retries only after a second or more.
        await app.listen({ ...place, backlog: MAX_CONNECTIONS })
      } catch (error) {
        await this.stop()
        throw new Error(`Cannot serve ${this.#endpoint.name} on ${address}: ${errorMessage(error)}`, { cause: error })
      }
    }
    await this.#writeTokenFiles()
    await this.#listenOverLibp2p()
    if (this.#certificate !== undefined) this.#followRenewals(this.#certificate)
  }

  /** A failure is only logged, because access tokens still work. */
  async #writeTokenFiles(): Promise<void> {
    // The policy is left out, because it may open the API later.
    const { basicAuthCredentials, anonymousRole: configured } = this.#config
    if (anonymousRole({ basicAuthCredentials, anonymousRole: configured }) !== 'local') return
    const addresses = this.#apps.flatMap((app) => app.addresses()).filter((address) => typeof address !== 'string')
    await this.#local
      .start(addresses)
      .catch((error: unknown) =>
        this.#logger.warn(
          `${this.#endpoint.name} needs an access token, because it has no token file: ${errorMessage(error)}`
        )
      )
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
        this.#admission.rememberIp(socket, ip)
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
    await this.#local.stop()
    await this.#accessLog?.close()
  }

  async #createApp(
    options: { isSecure: boolean; socketFile?: string | undefined } = { isSecure: true }
  ): Promise<FastifyInstance> {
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
      // `admission.ts` rejects requests without a Host header, with a better message.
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

    const admit = this.#admission.checkFor(isSecure, options.socketFile)
    const ownHeaders = Object.entries(config.headers)
    app.addHook(
      'onRequest',
      checkHook((request, reply) => {
        rememberCaller(request.raw, this.#proxies.callerOf(request.raw, options.socketFile !== undefined))
        addPrefix(reply.raw, callerOf(request.raw).prefix)
        this.#accessLog?.watch(reply)
        for (const [name, values] of ownHeaders) reply.header(name, [...values])
        return admit(request, reply)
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
