/**
 * Connects the typed routes of `client/src/api/routes.ts` to Fastify. For each request it reads and validates the
 * parameters, calls the handler and writes the response. The handlers are in `service/src/api/rest/routes/` and in the
 * features of the service.
 */

import type { ServerResponse } from 'node:http'
import { threadTurns } from '@quorate/base'
import {
  type AccessRole,
  type Answer,
  ApiError,
  encodeLine,
  type NoAnswer,
  type ObjectAnswer,
  type Route,
  type StreamAnswer
} from '@quorate/client/api'
import { orBadRequest } from '@quorate/rules'
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify'
import { abortWithToken, type LimitRule, nameOfSender, refusalOr, type Sender, senderOf } from '../authenticate.ts'
import { errorResponse } from '../error-response.ts'
import { readOnClusterTime } from '../expire-in.ts'
import { linkShare } from '../request-budget.ts'
import type { StartGate } from '../start-gate.ts'
import { answerLines, linesOfItems, linesOfPages } from './stream-answer.ts'

/** The request that a handler receives. */
export interface Call<Params, Query, Body> {
  readonly params: Params
  readonly query: Query
  readonly body: Body
  /** Undefined if the route needs no credentials. */
  readonly sender: Sender | undefined
  /** Who made the request: the name of the sender, or the sender's address if there is no name. */
  readonly by: string
  /**
   * Aborts when the caller disconnects or the peer stops. For a write request, it also aborts when the access token is
   * revoked or expires.
   */
  readonly signal: AbortSignal
  setHeader(name: string, value: string): void
}

/** The HTTP methods that routes may use. */
export const METHODS = ['GET', 'HEAD', 'POST', 'PUT', 'PATCH', 'DELETE', 'OPTIONS']

interface RouteConfig {
  readonly role?: AccessRole | 'none'
  readonly rule?: LimitRule
  readonly readsJson?: boolean
  readonly answerKind?: Answer['kind']
}
const configOf = (request: FastifyRequest): RouteConfig => request.routeOptions.config as RouteConfig

/** The access role that the route of a request requires. Unknown paths and methods require `read`, the lowest role. */
export const roleOfRoute = (request: FastifyRequest): AccessRole | 'none' => configOf(request).role ?? 'read'
export const ruleOfRoute = (request: FastifyRequest): LimitRule | undefined => configOf(request).rule
export const readsJson = (request: FastifyRequest): boolean => configOf(request).readsJson === true
export const answerKindOfRoute = (request: FastifyRequest): Answer['kind'] | undefined => configOf(request).answerKind

type Handler<P, Q, B, Result = Promise<void>> = (
  call: Call<P, Q, B>,
  request: FastifyRequest,
  reply: FastifyReply
) => Result

/**
 * Registers route handlers with Fastify. There is one method for each kind of response: a JSON `object`, `none`, a
 * `stream` of items, `pages` of items, or `raw` bytes.
 */
export class RouteServer {
  readonly app: FastifyInstance
  readonly #stopping: AbortSignal
  /**
   * The abort controllers of the running requests. When the server stops, one shared abort listener aborts all of them.
   * Adding a listener for each request would be slower.
   */
  readonly #running = new Set<AbortController>()
  readonly #start: StartGate | undefined
  /**
   * The signal that aborts when the node stops being a server or stops being a client. Each request compares the
   * current signal with this field, so that a listener is added to each signal only once.
   */
  #role: AbortSignal | undefined
  readonly #emptyQueries = new Map<unknown, unknown>()
  readonly #onFailure: (request: FastifyRequest, error: unknown) => void
  readonly #methodsOf = new Map<string, Set<string>>()

  /**
   * @param stopping - aborts when the HTTP server stops
   * @param onFailure - called for each failed request that this class answers itself, without Fastify's error handler
   * @param start - if given, running requests are aborted when the node's current role (server or client) ends
   */
  constructor(
    app: FastifyInstance,
    stopping: AbortSignal,
    onFailure: (request: FastifyRequest, error: unknown) => void,
    start?: StartGate
  ) {
    this.app = app
    this.#stopping = stopping
    this.#onFailure = onFailure
    this.#start = start
    this.#endRequestsWith(stopping)
  }

  #endRequestsWith(signal: AbortSignal): void {
    signal.addEventListener('abort', () => {
      for (const request of this.#running) request.abort(signal.reason)
    })
  }

  object<P, Q, B, T>(route: Route<P, Q, B, ObjectAnswer<T>>, handler: Handler<P, Q, B, Promise<T>>): void {
    this.#register(route, async (call, request, reply) => {
      const body = encodeLine(route.answer.codec, await handler(call, request, reply))
      reply.headers({ 'Content-Type': 'application/json', 'Content-Length': String(Buffer.byteLength(body)) })
      // Bypass Fastify, which would add a charset to the content type. Node sends the headers and a string body in a
      // single write.
      reply.hijack()
      reply.raw.writeHead(200, headersOf(reply))
      reply.raw.end(body)
    })
  }

  none<P, Q, B>(route: Route<P, Q, B, NoAnswer>, handler: (call: Call<P, Q, B>) => Promise<void>): void {
    this.#register(route, async (call, _request, reply) => {
      await handler(call)
      reply.code(204).type('application/json')
    })
  }

  stream<P, Q, B, T>(route: Route<P, Q, B, StreamAnswer<T>>, handler: Handler<P, Q, B, AsyncIterable<T>>): void {
    this.#lines(route, (...given) => linesOfItems(route.answer.codec, handler(...given)))
  }

  /** Like `stream`, but for long lists: the handler yields many items at a time. */
  pages<P, Q, B, T>(
    route: Route<P, Q, B, StreamAnswer<T>>,
    handler: Handler<P, Q, B, AsyncIterable<readonly T[]>>
  ): void {
    this.#lines(route, (...given) => threadTurns.pace(linesOfPages(route.answer.codec, handler(...given))))
  }

  #lines<P, Q, B, T>(route: Route<P, Q, B, StreamAnswer<T>>, handler: Handler<P, Q, B, AsyncIterable<string>>): void {
    this.raw(route, async (call, request, reply) => {
      const failed = await answerLines(reply.raw, headersOf(reply), handler(call, request, reply), call.signal)
      if (failed !== undefined) this.#onFailure(request, failed.error)
    })
  }

  /** Registers a route whose response has a special format. The handler writes the response to `reply.raw` itself. */
  raw<P, Q, B, A>(route: Route<P, Q, B, A>, handler: Handler<P, Q, B>): void {
    this.#register(route, async (call, request, reply) => {
      reply.hijack()
      try {
        await handler(call, request, reply)
      } catch (error) {
        this.#fail(request, reply, refusalOr(error, call.signal))
      }
    })
  }

  /** Reports an error for which the handler of a raw route has already sent a response. */
  report(request: FastifyRequest, error: unknown): void {
    this.#onFailure(request, error)
  }

  /**
   * Makes each registered path respond with status 405 to the methods that it does not support. Call this once, after
   * all routes are registered.
   */
  refuseOtherMethods(): void {
    for (const [path, methods] of this.#methodsOf) {
      const allowed = [...methods].join(', ')
      this.app.route({
        method: METHODS.filter((method) => !methods.has(method)),
        url: path,
        handler: (request, reply) => {
          reply.header('Allow', allowed)
          throw new ApiError('method-not-allowed', `this path does not take ${request.method}, only ${allowed}`)
        }
      })
    }
  }

  /**
   * Sends an error response. If a response has already started, closes the connection instead, so that the caller
   * notices the failure.
   */
  #fail(request: FastifyRequest, reply: FastifyReply, error: unknown): void {
    this.#onFailure(request, error)
    const response: ServerResponse = reply.raw
    if (response.headersSent || response.destroyed) {
      response.destroy()
      return
    }
    const { status, headers, body } = errorResponse(error)
    // The error's headers override those that the handler set for a successful response.
    reply.headers(headers)
    response.writeHead(status, headersOf(reply))
    response.end(body)
  }

  #register<P, Q, B, A>(route: Route<P, Q, B, A>, handler: Handler<P, Q, B>): void {
    this.#methodsOf.set(route.path, (this.#methodsOf.get(route.path) ?? new Set()).add(route.method))
    this.app.route({
      method: route.method,
      url: route.path,
      handler: (request, reply) => this.#run(route, handler, request, reply),
      ...(route.maxBodyBytes !== undefined && { bodyLimit: route.maxBodyBytes }),
      config: {
        role: route.role,
        rule: { ownerRole: route.ownerRole, forNames: route.forNames } as LimitRule,
        readsJson: route.body === 'json',
        answerKind: (route.answer as Answer).kind
      } satisfies RouteConfig
    })
  }

  /** Parses the query string. Most requests have none, so the result for an empty query is cached for each route. */
  #queryOf<P, Q, B, A>(route: Route<P, Q, B, A>, url: string): Q {
    const question = url.indexOf('?')
    if (question !== -1) return readOnClusterTime(new URLSearchParams(url.slice(question + 1)), route.query.read)
    const known = this.#emptyQueries.get(route) as Q | undefined
    const query = known ?? route.query.read(new URLSearchParams())
    if (known === undefined) this.#emptyQueries.set(route, query)
    return query
  }

  /**
   * Runs a handler, and sends the reply unless the handler has taken it over. All parameters are validated before the
   * handler runs, so that a request with an invalid parameter has no side effects.
   */
  async #run<P, Q, B, A>(
    route: Route<P, Q, B, A>,
    handler: Handler<P, Q, B>,
    request: FastifyRequest,
    reply: FastifyReply
  ): Promise<unknown> {
    const params = route.params.read(request.params as Record<string, string | undefined>)
    const query = this.#queryOf(route, request.raw.url ?? '')
    const body =
      route.bodyCodec === undefined
        ? (undefined as B)
        : orBadRequest('error decoding request body', () => route.bodyCodec!.decode(request.body))
    const gone = new AbortController()
    const response = reply.raw
    abortWithToken(request.raw, response, gone)
    linkShare(request.raw, gone.signal)
    // Check the signal here, because some handlers never look at it.
    gone.signal.throwIfAborted()
    const onClose = (): void => gone.abort(new DOMException('the client went away', 'AbortError'))
    response.on('close', onClose)
    this.#running.add(gone)
    const role = this.#start?.interrupted()
    if (role !== undefined && role !== this.#role) this.#endRequestsWith(role)
    this.#role = role
    if (this.#stopping.aborted) gone.abort(this.#stopping.reason)
    const call: Call<P, Q, B> = {
      params,
      query,
      body,
      sender: senderOf(request.raw),
      by: nameOfSender(request.raw),
      signal: gone.signal,
      setHeader: (name, value) => void reply.header(name, value)
    }
    try {
      await handler(call, request, reply)
      return reply.sent ? undefined : reply.send()
    } catch (error) {
      throw refusalOr(error, call.signal)
    } finally {
      response.off('close', onClose)
      this.#running.delete(gone)
      // Discard the rest of the body. The caller would otherwise block while sending it, and a browser reads the
      // response only after it has sent the whole body.
      request.raw.resume()
    }
  }
}

/**
 * Returns the headers that have been set on the reply so far. A response that bypasses Fastify must send them itself.
 */
export function headersOf(reply: FastifyReply): Record<string, string | string[]> {
  return reply.getHeaders() as Record<string, string | string[]>
}
