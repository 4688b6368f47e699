/**
 * Connects the typed routes of `client/src/api/routes.ts` to fastify: reads and validates the parameters, calls the handler, and writes the answer. The
 * handlers are in `routes/`, and `rest-api.ts` registers them.
 */

import type { ServerResponse } from 'node:http'
import { errorMessage, threadTurns } from '@quorate/base'
import {
  type AccessRole,
  ApiError,
  BadRequestError,
  encodeLine,
  type NoAnswer,
  type ObjectAnswer,
  type Route,
  type StreamAnswer
} from '@quorate/client/api'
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
  /** The name of the sender, or else its address. */
  readonly by: string
  /** Aborts when the client disconnects, the peer stops, or the token of a write ends. */
  readonly signal: AbortSignal
  setHeader(name: string, value: string): void
}

/** The HTTP methods that routes may use. */
export const METHODS = ['GET', 'HEAD', 'POST', 'PUT', 'PATCH', 'DELETE', 'OPTIONS']

interface RouteConfig {
  readonly role?: AccessRole | 'none'
  readonly rule?: LimitRule
  readonly readsJson?: boolean
}
const configOf = (request: FastifyRequest): RouteConfig => request.routeOptions.config as RouteConfig

/** The role that the route of a request needs. For unknown paths and methods the lowest one. */
export const roleOfRoute = (request: FastifyRequest): AccessRole | 'none' => configOf(request).role ?? 'read'
export const ruleOfRoute = (request: FastifyRequest): LimitRule | undefined => configOf(request).rule
export const readsJson = (request: FastifyRequest): boolean => configOf(request).readsJson === true

type AnyRoute<A> = Route<unknown, unknown, unknown, A>

export class RouteServer {
  readonly app: FastifyInstance
  readonly #stopping: AbortSignal
  /** Ends each of the running requests. One listener for all, because adding one for each takes longer. */
  readonly #running = new Set<AbortController>()
  readonly #start: StartGate | undefined
  /** The signal of the role that the running requests use. */
  #role: AbortSignal | undefined
  readonly #emptyQueries = new Map<unknown, unknown>()
  readonly #onFailure: (request: FastifyRequest, error: unknown) => void
  readonly #methodsOf = new Map<string, Set<string>>()

  /**
   * @param stopping - aborts when the server stops
   * @param onFailure - called for each failed request that was answered here and not by fastify's error handler
   * @param start - if given, running requests end with the role of the node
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

  object<P, Q, B, T>(route: Route<P, Q, B, ObjectAnswer<T>>, handler: (call: Call<P, Q, B>) => Promise<T>): void {
    this.#register(route as AnyRoute<unknown>, async (request, reply) => {
      const { call, done } = this.#begin(route, request, reply)
      try {
        const body = encodeLine(route.answer.codec, await handler(call))
        reply.headers({ 'Content-Type': 'application/json', 'Content-Length': String(Buffer.byteLength(body)) })
        // Node sends the head and a text in one part. Fastify would add a charset to the type.
        reply.hijack()
        reply.raw.writeHead(200, headersOf(reply))
        reply.raw.end(body)
      } catch (error) {
        throw refusalOr(error, call.signal)
      } finally {
        done()
      }
    })
  }

  none<P, Q, B>(route: Route<P, Q, B, NoAnswer>, handler: (call: Call<P, Q, B>) => Promise<void>): void {
    this.#register(route as AnyRoute<unknown>, async (request, reply) => {
      const { call, done } = this.#begin(route, request, reply)
      try {
        await handler(call)
        return reply.code(204).type('application/json').send()
      } catch (error) {
        throw refusalOr(error, call.signal)
      } finally {
        done()
      }
    })
  }

  stream<P, Q, B, T>(route: Route<P, Q, B, StreamAnswer<T>>, handler: (call: Call<P, Q, B>) => AsyncIterable<T>): void {
    this.#lines(route, (call) => linesOfItems(route.answer.codec, handler(call)))
  }

  /** For long lists, whose handler yields many items at a time. */
  pages<P, Q, B, T>(
    route: Route<P, Q, B, StreamAnswer<T>>,
    handler: (call: Call<P, Q, B>) => AsyncIterable<readonly T[]>
  ): void {
    this.#lines(route, (call) => threadTurns.pace(linesOfPages(route.answer.codec, handler(call))))
  }

  #lines<P, Q, B, T>(
    route: Route<P, Q, B, StreamAnswer<T>>,
    handler: (call: Call<P, Q, B>) => AsyncIterable<string>
  ): void {
    this.raw(route, async (call, request, reply) => {
      const failed = await answerLines(reply.raw, headersOf(reply), handler(call), call.signal)
      if (failed !== undefined) this.#onFailure(request, failed.error)
    })
  }

  /** For answers in a special format. The handler writes them to `reply.raw`. */
  raw<P, Q, B, A>(
    route: Route<P, Q, B, A>,
    handler: (call: Call<P, Q, B>, request: FastifyRequest, reply: FastifyReply) => Promise<void>
  ): void {
    this.#register(route as AnyRoute<unknown>, async (request, reply) => {
      const { call, done } = this.#begin(route, request, reply)
      reply.hijack()
      try {
        await handler(call, request, reply)
      } catch (error) {
        this.#fail(request, reply, refusalOr(error, call.signal))
      } finally {
        done()
      }
    })
  }

  /** Reports an error that the handler of a raw route has answered itself. */
  report(request: FastifyRequest, error: unknown): void {
    this.#onFailure(request, error)
  }

  /** Adds an answer with status 405 for all other methods of each path. Call it once, after all routes are registered. */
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

  /** Sends an error response if the answer has not started. Otherwise closes the connection, so that the client notices the error. */
  #fail(request: FastifyRequest, reply: FastifyReply, error: unknown): void {
    this.#onFailure(request, error)
    const response: ServerResponse = reply.raw
    if (response.headersSent || response.destroyed) {
      response.destroy()
      return
    }
    const { status, headers, body } = errorResponse(error)
    // Replaces headers that the handler has set for its answer.
    reply.headers(headers)
    response.writeHead(status, headersOf(reply))
    response.end(body)
  }

  #register(
    route: AnyRoute<unknown>,
    handler: (request: FastifyRequest, reply: FastifyReply) => Promise<unknown>
  ): void {
    this.#methodsOf.set(route.path, (this.#methodsOf.get(route.path) ?? new Set()).add(route.method))
    this.app.route({
      method: route.method,
      url: route.path,
      handler,
      ...(route.maxBodyBytes !== undefined && { bodyLimit: route.maxBodyBytes }),
      config: {
        role: route.role,
        rule: { ownerRole: route.ownerRole, forNames: route.forNames } as LimitRule,
        readsJson: route.body === 'json'
      } satisfies RouteConfig
    })
  }

  /** Most requests have no query, so what a route makes of that is read once. */
  #queryOf<P, Q, B, A>(route: Route<P, Q, B, A>, url: string): Q {
    const question = url.indexOf('?')
    if (question !== -1) return readOnClusterTime(new URLSearchParams(url.slice(question + 1)), route.query.read)
    const known = this.#emptyQueries.get(route) as Q | undefined
    const query = known ?? route.query.read(new URLSearchParams())
    if (known === undefined) this.#emptyQueries.set(route, query)
    return query
  }

  /** Reads all parameters before the handler runs, so that an invalid one has no side effects. */
  #begin<P, Q, B, A>(
    route: Route<P, Q, B, A>,
    request: FastifyRequest,
    reply: FastifyReply
  ): { call: Call<P, Q, B>; done: () => void } {
    const params = route.params.read(request.params as Record<string, string | undefined>)
    const query = this.#queryOf(route, request.raw.url ?? '')
    const body =
      route.bodyCodec === undefined ? (undefined as B) : readBody(() => route.bodyCodec!.decode(request.body))
    const gone = new AbortController()
    const response = reply.raw
    abortWithToken(request.raw, response, gone)
    linkShare(request.raw, gone.signal)
    // Some handlers take no signal.
    gone.signal.throwIfAborted()
    const onClose = (): void => gone.abort(new DOMException('the client went away', 'AbortError'))
    response.on('close', onClose)
    this.#running.add(gone)
    const role = this.#start?.interrupted()
    if (role !== undefined && role !== this.#role) this.#endRequestsWith(role)
    this.#role = role
    if (this.#stopping.aborted) gone.abort(this.#stopping.reason)
    const done = (): void => {
      response.off('close', onClose)
      this.#running.delete(gone)
    }
    return {
      call: {
        params,
        query,
        body,
        sender: senderOf(request.raw),
        by: nameOfSender(request.raw),
        signal: gone.signal,
        setHeader: (name, value) => void reply.header(name, value)
      },
      done
    }
  }
}

function readBody<B>(decode: () => B): B {
  try {
    return decode()
  } catch (error) {
    throw new BadRequestError(`error decoding request body: ${errorMessage(error)}`, { cause: error })
  }
}

/** The headers that are already set, for an answer that bypasses fastify. */
export function headersOf(reply: FastifyReply): Record<string, string | string[]> {
  return reply.getHeaders() as Record<string, string | string[]>
}
