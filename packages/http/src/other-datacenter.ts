/**
 * Forwards an HTTP API request to another datacenter and streams its response back. The endpoints use this for requests
 * with `?dc=NAME`.
 */

import type { IncomingMessage, OutgoingHttpHeaders, ServerResponse } from 'node:http'
import { Readable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { addToCount } from '@quorate/base'
import { type AccessRole, ApiError, accessRoles, confirmHeader } from '@quorate/client/api'
import type { HttpDatacenters } from '@quorate/ports'
import { takesFrames } from './api/framed-answer.ts'
import { abortWithToken, refusalOr, senderOf, whileAdmitted } from './authenticate.ts'
import { mayBeForwarded } from './forwarded.ts'

/** The request headers that are forwarded. The caller's credentials and cookies are deliberately not among them. */
const requestHeaders = [
  'accept',
  'content-type',
  'content-length',
  'range',
  'if-none-match',
  'if-range',
  'last-event-id',
  'te',
  confirmHeader.toLowerCase()
]
/**
 * The header that carries the caller's access role. Without it, the caller would get all the permissions of the
 * forwarding datacenter.
 */
const ROLE_HEADER = 'x-quorate-role'

/**
 * Returns the access role for a request from another datacenter. It is the lower of two roles: the role granted to that
 * datacenter, and the role of the original caller.
 */
export const roleOfPassedOn = ({ headers }: Pick<IncomingMessage, 'headers'>, ofDatacenter: AccessRole): AccessRole =>
  accessRoles.find((role) => role === ofDatacenter || role === headers[ROLE_HEADER])!

/**
 * Whether a request from another datacenter was forwarded for a caller, as opposed to made by that datacenter itself to
 * mirror pins.
 */
export const isPassedOn = ({ headers }: Pick<IncomingMessage, 'headers'>): boolean => ROLE_HEADER in headers

/** Response headers that apply to a single connection and are therefore not forwarded. */
const connectionHeaders: ReadonlySet<string> = new Set(['connection', 'keep-alive', 'transfer-encoding', 'date'])

/**
 * Maximum number of long-polling and event-stream requests that may be open to one other datacenter. Each of them
 * occupies one of the 64 streams allowed between two servers. The remaining streams are left for mirrors, DNS and all
 * other requests.
 */
const MAX_WAITING = 48
/** Number of open long-polling and event-stream requests, by the name of the target datacenter. */
const waiting = new WeakMap<HttpDatacenters, Map<string, number>>()

/**
 * Returns the datacenter that the URL's `dc` parameter names. Undefined if the parameter is missing or names the local
 * datacenter.
 */
export function otherDatacenter({ local }: HttpDatacenters, url = '/'): string | undefined {
  const name = splitTarget(url).query.get('dc')?.toLowerCase()
  return name === undefined || name === '' || name === local ? undefined : name
}

/**
 * Sets the `dc` parameter of a URL, or removes it if `name` is empty. The path is not normalized, even if it contains
 * `..`, because it must stay the path for which the sender's role was checked.
 */
export function withDatacenter(url: string, name: string): string {
  const { path, query } = splitTarget(url)
  query.delete('dc')
  if (name !== '') query.set('dc', name)
  return query.size === 0 ? path : `${path}?${query}`
}

function splitTarget(url: string): { readonly path: string; readonly query: URLSearchParams } {
  const [path = '', ...rest] = url.split('?')
  return { path, query: new URLSearchParams(rest.join('?')) }
}

/** Whether the request is an endless event stream, or a Consul blocking query that waits for the next change. */
function waits(url: string): boolean {
  const { path, query } = splitTarget(url)
  return path === '/events' || (path.startsWith('/v1/') && query.has('index'))
}

/**
 * Counts a request against `MAX_WAITING` until its response is closed.
 *
 * @throws {ApiError} `too-many-streams` if the limit has been reached
 */
function countWaiting(datacenters: HttpDatacenters, name: string, response: ServerResponse): void {
  const counts = waiting.getOrInsertComputed(datacenters, () => new Map<string, number>())
  const count = counts.get(name) ?? 0
  if (count >= MAX_WAITING)
    throw new ApiError('too-many-streams', `${count} requests wait for changes in datacenter '${name}' already`)
  counts.set(name, count + 1)
  response.once('close', () => {
    addToCount(counts, name, -1)
  })
}

/**
 * Forwards a request to the datacenter `name` and waits for the response headers.
 *
 * @returns a function that streams the response to the caller. Its argument has this peer's own headers to include
 * @throws {ApiError} `unknown-datacenter`, `datacenter-unreachable` or `too-many-streams`
 */
export async function askDatacenter(
  datacenters: HttpDatacenters,
  name: string,
  request: IncomingMessage,
  response: ServerResponse
): Promise<(headers: OutgoingHttpHeaders) => Promise<void>> {
  const { method = 'GET', url = '/', headers } = request
  if (waits(url)) countWaiting(datacenters, name, response)
  const gone = new AbortController()
  response.once('close', () => gone.abort(new DOMException('the client went away', 'AbortError')))
  abortWithToken(request, response, gone)
  const sender = senderOf(request)
  const hasBody = headers['content-length'] !== undefined || headers['transfer-encoding'] !== undefined
  const asked = {
    method,
    target: withDatacenter(url, ''),
    headers: Object.fromEntries([
      ...requestHeaders.flatMap((header) => {
        const value = headers[header]
        return typeof value === 'string' ? [[header, value]] : []
      }),
      // This peer frames the answer itself, so it asks for a plain one.
      ...(takesFrames(response) ? Object.entries({ accept: '*/*', te: 'trailers' }) : []),
      [ROLE_HEADER, sender?.role ?? 'admin'],
      // Tell the other datacenter that the caller is behind a proxy, so that it responds in a way that works through
      // proxies. See `api/stream-answer.ts`.
      ...(mayBeForwarded(request) ? [['via', '1.1 quorate']] : [])
    ]),
    signal: gone.signal
  }
  // Keep checking the caller's access token here. The other datacenter does not know the token, so it cannot notice a
  // revocation.
  const body = hasBody
    ? Readable.from(whileAdmitted(sender, request.iterator({ destroyOnReturn: false })), { objectMode: false })
    : undefined
  const answer = await datacenters.request(name, asked, body).catch((error: unknown) => {
    throw refusalOr(error, gone.signal)
  })
  return async (own) => {
    const received = Object.entries(answer.headers).filter(([header]) => !connectionHeaders.has(header))
    response.writeHead(answer.statusCode ?? 502, { ...own, ...Object.fromEntries(received) })
    response.flushHeaders()
    try {
      await pipeline(answer, (parts: IncomingMessage) => whileAdmitted(sender, parts), response, { end: false })
      if (response.useChunkedEncodingByDefault || takesFrames(response))
        response.addTrailers(answer.trailers as Record<string, string>)
      response.end()
    } catch {
      // Break the connection, so that the caller can tell that the response is incomplete.
      response.destroy()
      answer.destroy()
    }
  }
}
