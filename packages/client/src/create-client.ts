/**
 * Creates a {@link QuorateClient} from an address and options. This is the entry point of the package.
 */

import { createDefaultTransport } from '#transport'
import { ownerHeader, parseOwnerName } from './api/owner-codec.ts'
import { QuorateClient } from './client.ts'
import { ClientConfigError, type EndpointOptions, endpointFromMultiaddr, endpointFromUrl } from './endpoint.ts'
import { createFetchTransport } from './fetch-transport.ts'
import { withFramedAnswers } from './framed-transport.ts'
import type { Endpoint, Transport } from './transport.ts'

export interface ClientOptions extends EndpointOptions {
  /**
   * The URL of the API of a peer, such as `http://127.0.0.1:9094` or `https://example.org/quorate`. Several URLs are
   * tried in order if a peer cannot be reached.
   */
  readonly baseUrl?: string | URL | readonly (string | URL)[]
  /**
   * One or more API addresses as multiaddrs, such as `/ip4/127.0.0.1/tcp/9094` or `/unix/<path>`. Either this option or
   * `baseUrl` is required.
   */
  readonly multiaddr?: string | readonly string[]
  /** The user and the password, as `user:password` or as an object. */
  readonly basicAuth?: string | { readonly user: string; readonly password: string }
  /** An access token of the cluster. Used instead of `basicAuth`. */
  readonly token?: string
  /**
   * The name of an owner on whose behalf to act. This requires the role `admin`. With IPFS Cluster, which has no
   * owners, calls fail without being sent.
   */
  readonly owner?: string
  /**
   * The datacenter to which the peer should forward each request.
   *
   * @default the peer's own datacenter
   */
  readonly datacenter?: string
  /** Time limit for a whole request, including streams and uploads. @default 0, no limit */
  readonly timeoutMs?: number
  /**
   * Maximum total time that a request may spend waiting to retry after status 429 (rate limited). Uploads and `pinMany`
   * are never retried.
   *
   * @default 0, the request fails immediately
   */
  readonly rateLimitWaitMs?: number
  /** Called before each wait after status 429. */
  readonly onRateLimit?: () => void
  /**
   * How long to keep retrying a request while the peer is still starting. Uploads and `pinMany` are never retried.
   *
   * @default 0, the request fails with `not-ready`
   */
  readonly startWaitMs?: number
  /** Replaces `request` of `node:http` and `node:https`, for example to go through a proxy. Node.js only. */
  readonly openRequest?: Endpoint['openRequest']
  /** Wraps the function that sends each request. */
  readonly wrapTransport?: ((transport: Transport) => Transport) | undefined
  /**
   * A `fetch` function to use instead of the default transport. It must pass on the response's `Content-Type` and its
   * body as bytes. `fetch` cannot read HTTP trailers, so with IPFS Cluster, which does not frame its answers, a
   * list that fails partway may look complete.
   */
  readonly fetch?: typeof globalThis.fetch
  /** Receives a log line for each request and its result. The lines contain no credentials. */
  readonly log?: (line: string) => void
}

/**
 * @example
 * ```ts
 * const client = createClient({ baseUrl: 'http://127.0.0.1:9094' })
 * await client.pin('QmYwAPJzv5CZsnA625s3Xf2nemtYgPpHdWEz79ojWnPbdG', { name: 'readme', replicationFactorMin: 2 })
 * for await (const { cid, peerMap } of client.statusAll())
 *   console.log(cid, Object.values(peerMap).map((copy) => copy.status))
 * ```
 * @throws {ClientConfigError} if an address is invalid or missing
 */
export function createClient(options: ClientOptions): QuorateClient {
  const endpoints = [
    ...listOf(options.baseUrl).map((url) => endpointFromUrl(url, options)),
    ...listOf(options.multiaddr).map((multiaddr) => endpointFromMultiaddr(multiaddr, options))
  ]
  if (endpoints.length === 0)
    throw new ClientConfigError('cannot make a client: neither baseUrl nor multiaddr is given')
  const headers: Record<string, string> = {}
  if (options.basicAuth !== undefined) headers.Authorization = `Basic ${encodeCredentials(options.basicAuth)}`
  if (options.token !== undefined) headers.Authorization = `Bearer ${options.token}`
  if (options.owner !== undefined) headers[ownerHeader] = parseOwnerName(options.owner)
  const timeoutMs = options.timeoutMs ?? 0
  // Node fires a timer immediately if its delay is 2^31 ms or more.
  if (!(timeoutMs >= 0 && timeoutMs < 2 ** 31)) {
    throw new ClientConfigError(`cannot wait for ${timeoutMs} ms: timeoutMs must be from 0 to ${2 ** 31 - 1}`)
  }
  const { openRequest } = options
  if (openRequest && (options.fetch || endpoints.some(({ socketPath, connect }) => socketPath ?? connect)))
    throw new ClientConfigError(
      'a proxy needs an address with a host and a port, and not a Unix socket or a libp2p address'
    )
  const transport = withFramedAnswers(
    options.fetch === undefined ? createDefaultTransport() : createFetchTransport(options.fetch)
  )
  return new QuorateClient({
    endpoints: openRequest ? endpoints.map((endpoint) => ({ ...endpoint, openRequest })) : endpoints,
    transport: options.wrapTransport?.(transport) ?? transport,
    headers,
    datacenter: options.datacenter,
    timeoutMs,
    rateLimitWaitMs: options.rateLimitWaitMs,
    onRateLimit: options.onRateLimit,
    startWaitMs: options.startWaitMs,
    log: options.log
  })
}

function listOf<T extends string | URL>(value: T | readonly T[] | undefined): readonly T[] {
  if (value === undefined) return []
  return Array.isArray(value) ? (value as readonly T[]) : [value as T]
}

/** Encodes credentials for HTTP basic authentication. A missing password is sent as an empty password. */
function encodeCredentials(credentials: NonNullable<ClientOptions['basicAuth']>): string {
  let text = typeof credentials === 'string' ? credentials : `${credentials.user}:${credentials.password}`
  if (!text.includes(':')) text += ':'
  return btoa(String.fromCharCode(...new TextEncoder().encode(text)))
}
