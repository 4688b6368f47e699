/** Sends the HTTP request for a route. It chooses the peer, enforces the timeout, and retries where that is safe. */

import {
  type Exchange,
  maxErrorBytes,
  readErrorAnswer,
  readObjectAnswer,
  readStreamAnswer,
  readText
} from './answers.ts'
import { ApiError } from './api/errors.ts'
import type { Codec } from './api/json.ts'
import { ownerHeader } from './api/owner-codec.ts'
import { type Answer, type Route, routeTarget } from './api/route.ts'
import { routes } from './api/routes.ts'
import { hideTokenSecrets } from './api/token-text.ts'
import { jsonPayload, type Payload } from './payloads.ts'
import { type BodyPart, type Endpoint, RequestTimeoutError, type Transport, TransportError } from './transport.ts'

export interface AbortOptions {
  readonly signal?: AbortSignal
}

export interface QuorateClientInit {
  /** The addresses of the peers, in order of preference. At least one is required. */
  readonly endpoints: readonly Endpoint[]
  readonly transport: Transport
  readonly headers: Readonly<Record<string, string>>
  /**
   * The datacenter to which the peer should forward each request.
   *
   * @default the peer's own datacenter
   */
  readonly datacenter?: string | undefined
  /** Time limit for a whole request, including streams. 0 means no limit. */
  readonly timeoutMs: number
  /**
   * Maximum total time that a request may spend waiting to retry after status 429 (rate limited).
   *
   * @default 0
   */
  readonly rateLimitWaitMs?: number | undefined
  readonly onRateLimit?: (() => void) | undefined
  /**
   * How long to keep retrying a request while the peer is still starting.
   *
   * @default 0
   */
  readonly startWaitMs?: number | undefined
  /** Called for each request and response. Used by `--debug` of the command line. */
  readonly log: ((line: string) => void) | undefined
}

export class Requester {
  readonly #init: QuorateClientInit
  /**
   * Index of the endpoint that is tried first. It advances when an endpoint is unreachable, and is always less than
   * `endpoints.length`.
   */
  #current = 0
  /** The endpoints that are confirmed to support owners. */
  readonly #withOwners = new Set<Endpoint>()

  constructor(init: QuorateClientInit) {
    this.#init = init
  }

  object<Params, Query, Body, T>(
    route: Route<Params, Query, Body, { readonly kind: 'object'; readonly codec: Codec<T> }>,
    params: Params,
    query: Query,
    options: AbortOptions,
    body?: Body
  ): Promise<T> {
    return this.call(route, params, query, options, body) as Promise<T>
  }

  nothing<Params, Query>(
    route: Route<Params, Query, undefined, { readonly kind: 'none' }>,
    params: Params,
    query: Query,
    options: AbortOptions
  ): Promise<void> {
    return this.call(route, params, query, options) as Promise<void>
  }

  stream<Query, T>(
    route: Route<Record<never, never>, Query, undefined, { readonly kind: 'stream'; readonly codec: Codec<T> }>,
    params: Record<never, never>,
    query: Query,
    options: AbortOptions
  ): AsyncGenerator<T> {
    return this.call(route, params, query, options) as AsyncGenerator<T>
  }

  /**
   * Calls a route. Returns a generator if the route responds with a stream, and a promise otherwise. See
   * `QuorateClient.call`.
   */
  call<Params, Query, Body>(
    route: Route<Params, Query, Body, Answer>,
    params: Params,
    query: Query,
    options: AbortOptions,
    body?: Body
  ): unknown {
    const { answer, bodyCodec } = route
    const send = async (): Promise<Exchange> => {
      const payload = bodyCodec === undefined || body === undefined ? undefined : jsonPayload(bodyCodec, body)
      return await this.exchange(route, params, query, options, payload)
    }
    if (route.body === 'none' || route.body === 'json') {
      if (answer.kind === 'object') return send().then((exchange) => readObjectAnswer(exchange, answer.codec))
      if (answer.kind === 'none') return send().then(readNoAnswer)
      if (answer.kind === 'stream') return sendAndStream(send, answer.codec)
    }
    throw new TypeError(`cannot call ${route.method} ${route.path}: its body or its answer needs a method of its own`)
  }

  /**
   * Sends a request, and resolves when a successful response begins. Rejects with an `ApiError` if the response is an
   * error.
   */
  async exchange<Params, Query, Body, A>(
    route: Route<Params, Query, Body, A>,
    params: Params,
    query: Query,
    options: AbortOptions,
    payload?: Payload,
    extraHeaders?: Readonly<Record<string, string>>
  ): Promise<Exchange> {
    const { endpoints, transport, timeoutMs, rateLimitWaitMs = 0, startWaitMs = 0, datacenter } = this.#init
    const log = this.#init.log && ((line: string): void => this.#init.log?.(hideTokenSecrets(line)))
    const path = withDatacenter(routeTarget(route, params, query), datacenter)
    const headers: Record<string, string> = { ...this.#init.headers, ...extraHeaders }
    if (payload !== undefined) headers['Content-Type'] = payload.contentType
    const deadline = startDeadline(timeoutMs, `${route.method} ${hideTokenSecrets(path)}`, options.signal)
    let bodyTouched = false
    let body: Payload['stream'] | undefined = payload && noteStart(payload.stream, () => (bodyTouched = true))
    const isRepeatable = payload === undefined || payload.again !== undefined
    let waitedMs = 0
    // The readiness check is not retried while the peer starts, because "not ready" is the result that the caller wants
    // to know.
    const startEndMs = performance.now() + (route.path === routes.healthReady.path ? 0 : startWaitMs)
    try {
      // Each request keeps its own position, so that concurrent failures do not make it skip an endpoint.
      for (let attempt = 1, at = this.#current; ; ) {
        const endpoint = endpoints[at] as Endpoint
        const target = (endpoint.prefix ?? '') + path
        log?.(`${route.method} ${endpoint.origin}${target}`)
        let isStarted = false
        try {
          if (ownerHeader in headers) await this.#confirmOwner(endpoint, deadline.signal)
          isStarted = true
          const request = { method: route.method, endpoint, target, headers, signal: deadline.signal }
          const response = await transport(body === undefined ? request : { ...request, body, onSent: payload?.onSent })
          log?.(`${route.method} ${endpoint.origin}${target}: ${response.status}`)
          if (response.status < 200 || response.status > 299) throw await readErrorAnswer(response, route)
          return { response, close: deadline.close }
        } catch (error) {
          log?.(`${route.method} ${endpoint.origin}${target}: ${String(error)}`)
          const awaitsStart = isStarting(error) && performance.now() + START_PAUSE_MS < startEndMs
          const waitMs = awaitsStart ? START_PAUSE_MS : rateLimitPauseMs(error)
          if (waitMs !== undefined && isRepeatable && (awaitsStart || waitedMs + waitMs <= rateLimitWaitMs)) {
            if (!awaitsStart) this.#init.onRateLimit?.()
            waitedMs += waitMs
            await pause(waitMs, deadline.signal)
            deadline.signal.throwIfAborted()
            body = payload?.again?.()
            continue
          }
          if (!(error instanceof TransportError) || error.code !== 'unreachable') throw error
          at = (at + 1) % endpoints.length
          this.#current = at
          // A connection that breaks before the response also counts as unreachable. The peer may then have made the
          // change, and a second peer would make it again. That does no harm for the change of a single pin.
          const isHarmless = route.method === 'GET' || (payload === undefined && route.path.startsWith('/pins/'))
          if (!isHarmless && isStarted && !error.isUnsent) {
            const message = `${error.message}. The request may have taken effect`
            throw new TransportError('unreachable', message, { cause: error.cause })
          }
          if (attempt === endpoints.length || (bodyTouched && !isRepeatable)) throw error
          body = payload?.again?.() ?? body
          attempt++
        }
      }
    } catch (error) {
      deadline.close()
      throw error
    }
  }

  /**
   * Checks that a peer supports owners before a request is sent on an owner's behalf. IPFS Cluster would ignore the
   * owner header, and apply the request to its only pinset.
   */
  async #confirmOwner(endpoint: Endpoint, signal: AbortSignal): Promise<void> {
    if (this.#withOwners.has(endpoint)) return
    const { transport, headers } = this.#init
    const target = (endpoint.prefix ?? '') + routes.ownOwner.path
    const response = await transport({ method: 'GET', endpoint, target, headers, signal })
    if (response.status !== 200) throw await readErrorAnswer(response, routes.ownOwner)
    await readText(response, maxErrorBytes)
    this.#withOwners.add(endpoint)
  }
}

/** Sends the request when the iteration starts. */
async function* sendAndStream<T>(send: () => Promise<Exchange>, codec: Codec<T>): AsyncGenerator<T> {
  yield* readStreamAnswer(await send(), codec)
}

async function readNoAnswer({ response, close }: Exchange): Promise<void> {
  await readText(response, maxErrorBytes).finally(close)
}

const START_PAUSE_MS = 1_000

/**
 * Whether the error means that the peer is still starting, has changed nothing, and expects to be ready soon. A peer
 * that is waiting for other nodes sends a longer `Retry-After`, and does not match.
 */
const isStarting = (error: unknown): boolean =>
  error instanceof ApiError &&
  error.reason === 'starting' &&
  (error.retryAfterMs ?? Number.POSITIVE_INFINITY) <= START_PAUSE_MS

/** Returns how long to wait after a response with status 429, or undefined for any other error. */
function rateLimitPauseMs(error: unknown): number | undefined {
  if (!(error instanceof ApiError) || error.code !== 'rate-limited') return undefined
  // Add jitter, so that requests that were refused together are not all retried at the same moment.
  return Math.max(error.retryAfterMs ?? 0, 1000) + Math.random() * 250
}

/** Adds the query parameter `dc`, which selects a datacenter on every route. */
function withDatacenter(target: string, name: string | undefined): string {
  return name === undefined ? target : `${target}${target.includes('?') ? '&' : '?'}dc=${encodeURIComponent(name)}`
}

async function* noteStart(source: AsyncIterable<BodyPart>, onStart: () => void): AsyncGenerator<BodyPart> {
  onStart()
  yield* source
}

/**
 * Creates a signal that aborts when `outer` aborts or after `timeoutMs`. The caller must call `close` to clear the
 * timer.
 */
function startDeadline(
  timeoutMs: number,
  what: string,
  outer: AbortSignal | undefined
): { signal: AbortSignal; close(): void } {
  const controller = new AbortController()
  const onAbort = (): void => controller.abort(outer?.reason)
  if (outer?.aborted) onAbort()
  else outer?.addEventListener('abort', onAbort, { once: true })
  let timer: ReturnType<typeof setTimeout> | undefined
  if (timeoutMs > 0) {
    const onTimeout = (): void => {
      controller.abort(
        new RequestTimeoutError(`${what} did not finish within ${timeoutMs} ms: context deadline exceeded`)
      )
    }
    timer = setTimeout(onTimeout, timeoutMs)
  }
  const close = (): void => {
    clearTimeout(timer)
    outer?.removeEventListener('abort', onAbort)
  }
  return { signal: controller.signal, close }
}

/** Waits for `ms` milliseconds. Resolves early if the signal is aborted. */
export function pause(ms: number, signal: AbortSignal | undefined): Promise<void> {
  return new Promise((resolve) => {
    const finish = (): void => {
      clearTimeout(timer)
      signal?.removeEventListener('abort', finish)
      resolve()
    }
    const timer = setTimeout(finish, ms)
    signal?.addEventListener('abort', finish)
    if (signal?.aborted === true) finish()
  })
}
