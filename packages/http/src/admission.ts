/**
 * Decides whether a request may reach its route. It checks the host, the origin, the credentials and the rate limit,
 * and sets the CORS headers. Used by `http-listener.ts`.
 */

import type { IncomingMessage } from 'node:http'
import { hostname } from 'node:os'
import type { Duplex } from 'node:stream'
import { isLoopbackIp } from '@quorate/base'
import { ApiError, UnauthorizedError } from '@quorate/client/api'
import type { FastifyReply, FastifyRequest } from 'fastify'
import type { AuditLog } from './audit-log.ts'
import {
  type AuthChallenge,
  actingAs,
  allowsAnybody,
  authenticate,
  authenticateToken,
  checkRights,
  type GuardedSection,
  rememberSender,
  type Sender,
  senderOf
} from './authenticate.ts'
import { closeInStages } from './connections.ts'
import { anyOriginHeaders, corsHeaders, preflightHeaders } from './cors.ts'
import type { HttpEndpoint } from './endpoint.ts'
import { callerOf, ignoredHost } from './forwarded.ts'
import type { LocalCallers } from './local/local-callers.ts'
import { keepPrivate } from './private-answer.ts'
import { RateLimit } from './rate-limit.ts'
import { requestBudget } from './request-budget.ts'
import { hostRefusal, originRefusal, type WebAccessPolicy } from './web-access.ts'

/** Read for each request, because the logs are set after the listener has been created. */
interface AuditLogs {
  readonly auditLog: AuditLog | undefined
  readonly fallbackAuditLog: AuditLog | undefined
}

export class Admission {
  readonly #endpoint: HttpEndpoint
  readonly #config: GuardedSection
  readonly #logs: AuditLogs
  readonly #local: LocalCallers
  readonly #rateLimit: RateLimit
  /**
   * The IP address behind each socket that came in over libp2p. The rate limit applies to this address, and not to the
   * caller's peer ID. A caller could otherwise evade the limit by creating new peer IDs.
   */
  readonly #ipOf = new WeakMap<Duplex, string>()

  constructor(endpoint: HttpEndpoint, config: GuardedSection, logs: AuditLogs, local: LocalCallers) {
    this.#local = local
    this.#endpoint = endpoint
    this.#config = config
    this.#logs = logs
    this.#rateLimit = new RateLimit(config)
  }

  /** Records the IP address behind a socket that came in over libp2p. */
  rememberIp(socket: Duplex, ip: string): void {
    this.#ipOf.set(socket, ip)
  }

  /** Returns the check for the requests of one listen address. */
  checkFor(isSecure: boolean, socketFile?: string): (request: FastifyRequest, reply: FastifyReply) => Checked {
    const config = this.#config
    const policy: WebAccessPolicy = { ...config, section: this.#endpoint.section, hostname: hostname() }
    // The host check prevents DNS rebinding. That attack fails anyway with TLS, or if every request needs credentials
    // (see `hostRefusal`).
    const checksHost = (): boolean => !isSecure && allowsAnybody(config)
    let acceptedHost: string | undefined
    /**
     * Throws if the host name is not allowed. The last accepted host is cached, because nearly all requests use the
     * same host.
     */
    const checkHost = (host: string, request: IncomingMessage): void => {
      if (host === acceptedHost || !checksHost()) return
      const fault = hostRefusal(policy, host)
      if (fault !== undefined) throw this.#refusal(fault, request)
      acceptedHost = host
    }
    return (request, reply) => this.#admit(policy, checkHost, socketFile, request, reply)
  }

  /**
   * Applies the host, origin, rate limit and permission checks to a request. Throws if the request is rejected. A CORS
   * preflight request is answered here. Any other request continues to its route.
   */
  #admit(
    policy: WebAccessPolicy,
    checkHost: (host: string, request: IncomingMessage) => void,
    socketFile: string | undefined,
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
        if (sender.name === '' && peer === undefined) this.#refuseWithoutPolicy(reply, socketFile !== undefined)
        if (sender.name !== '' && peer === undefined) keepPrivate(reply.raw)
        if (role === 'admin') this.#logs.auditLog?.watch(reply, sender)
        const acting = actingAs(sender, raw)
        // Only an admin can act as an owner.
        if (acting !== sender && role !== 'read' && (role !== 'admin' || this.#logs.auditLog === undefined))
          (this.#logs.auditLog ?? this.#logs.fallbackAuditLog)?.watch(reply, sender, acting.owner)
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
    const identify = () => {
      if (realm !== undefined) return authenticateToken(tokens, raw, realm)
      const local = {
        isForAnybody: this.#endpoint.isForAnybody?.(request) === true,
        token: this.#local.token,
        judge: () => this.#local.judge(raw, socketFile)
      }
      return authenticate(this.#config, tokens, raw, local, tokenHeader)
    }
    const sender = isPublic ? undefined : (peer ?? identify())
    if (!(sender instanceof Promise)) return admitSender(sender)
    return sender.then((checked) => {
      // The connection may have closed while the sender was being identified. The route must not run then, because it
      // would wait forever for a `close` event that has already fired.
      if (raw.socket.destroyed) throw new ApiError('bad-request', 'the connection has closed')
      return admitSender(checked)
    })
  }

  /** Refuses an anonymous caller on another machine while this peer does not know whether the cluster allows it. */
  #refuseWithoutPolicy(reply: FastifyReply, isUnix: boolean): void {
    const access = this.#config.anonymousAccess?.()
    if (access !== 'starting' && access !== 'local') return
    const { raw } = reply.request
    const { address, isForwarded } = callerOf(raw)
    const isProxied = isForwarded === true || 'x-forwarded-for' in raw.headers || 'forwarded' in raw.headers
    if (!isProxied && (isUnix || isLoopbackIp(address))) return
    const why = 'it has not learned the policy of its cluster, so callers on other machines need a token'
    if (access === 'starting')
      throw new ApiError('not-ready', `this peer is not ready yet: ${why}`, { reason: 'starting' })
    reply.header('WWW-Authenticate', 'Bearer')
    throw new UnauthorizedError(`unauthorized by this peer: ${why}`)
  }

  /** Builds the error for a refused host or origin. It adds a hint if an untrusted proxy may be the cause. */
  #refusal(fault: string, request: IncomingMessage): ApiError {
    const ignored = ignoredHost(request, this.#endpoint.section)
    return new ApiError('forbidden', ignored === undefined ? fault : `${fault}. ${ignored}`)
  }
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
