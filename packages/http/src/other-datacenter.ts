/** Answers a request of the HTTP API with the answer of another datacenter, as it arrives. Called by the endpoints for requests with `?dc=NAME`. */

import type { IncomingMessage, OutgoingHttpHeaders, ServerResponse } from 'node:http'
import { Readable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { type AccessRole, ApiError, accessRoles } from '@quorate/client/api'
import type { HttpDatacenters } from '@quorate/ports'
import { abortWithToken, refusalOr, senderOf, whileAdmitted } from './authenticate.ts'
import { mayBeForwarded } from './forwarded.ts'

/** What another datacenter needs. The password and the cookies of the client stay here. */
const requestHeaders = [
  'accept',
  'content-type',
  'content-length',
  'range',
  'if-none-match',
  'if-range',
  'last-event-id',
  'te'
]
/** Tells the role of the client, so that it does not get the rights of its datacenter. */
const ROLE_HEADER = 'x-quorate-role'

/** The role of a request from another datacenter: the lower one of that datacenter's and of its client's. */
export const roleOfPassedOn = ({ headers }: Pick<IncomingMessage, 'headers'>, ofDatacenter: AccessRole): AccessRole =>
  accessRoles.find((role) => role === ofDatacenter || role === headers[ROLE_HEADER])!

/** Releases up to 0.12.2 leave the header out for an admin, who then sees what a mirror sees. */
export const isPassedOn = ({ headers }: Pick<IncomingMessage, 'headers'>): boolean => ROLE_HEADER in headers

/** Those of one connection. */
const connectionHeaders: ReadonlySet<string> = new Set(['connection', 'keep-alive', 'transfer-encoding', 'date'])

/**
 * Limit of the requests that wait for changes in one other datacenter. Each takes one of the 64 streams that two servers may have, and mirrors, DNS and all
 * other requests need some too.
 */
const MAX_WAITING = 48
/** The number of these requests by datacenter. */
const waiting = new WeakMap<HttpDatacenters, Map<string, number>>()

/** The datacenter that a request names with `dc`; undefined if it is this one. */
export function otherDatacenter({ local }: HttpDatacenters, url = '/'): string | undefined {
  const name = splitTarget(url).query.get('dc')?.toLowerCase()
  return name === undefined || name === '' || name === local ? undefined : name
}

/** Changes `dc` in the query; an empty name removes it. The path stays as it was when the role of the sender was checked, also with `..` in it. */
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

/** Whether the answer comes with the next change, or never ends. */
function waits(url: string): boolean {
  const { path, query } = splitTarget(url)
  return path === '/events' || (path.startsWith('/v1/') && query.has('index'))
}

/** Counts a request that waits until its response is closed. @throws {ApiError} `too-many-streams` */
function countWaiting(datacenters: HttpDatacenters, name: string, response: ServerResponse): void {
  const counts = waiting.get(datacenters) ?? new Map<string, number>()
  waiting.set(datacenters, counts)
  const count = counts.get(name) ?? 0
  if (count >= MAX_WAITING)
    throw new ApiError('too-many-streams', `${count} requests wait for changes in datacenter '${name}' already`)
  counts.set(name, count + 1)
  response.once('close', () => {
    const left = counts.get(name)! - 1
    if (left === 0) counts.delete(name)
    else counts.set(name, left)
  })
}

/**
 * @returns sends the answer
 * @throws {ApiError} `unknown-datacenter`, `datacenter-unreachable`, `too-many-streams`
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
      [ROLE_HEADER, sender?.role ?? 'admin'],
      // The other datacenter then answers in a way that passes a proxy, see `rest/stream-answer.ts`.
      ...(mayBeForwarded(request) ? [['via', '1.1 quorate']] : [])
    ]),
    signal: gone.signal
  }
  // The other datacenter does not know the access token of the client, so it cannot notice that the token is revoked.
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
      if (response.useChunkedEncodingByDefault) response.addTrailers(answer.trailers as Record<string, string>)
      response.end()
    } catch {
      // The client sees that the answer is incomplete.
      response.destroy()
      answer.destroy()
    }
  }
}
