/**
 * Builds the CORS headers from the `cors_*` settings, so that browsers let allowed web pages read the responses.
 * `web-access.ts` has already rejected requests from origins that are not allowed.
 *
 * The headers are the same as in IPFS Cluster (which uses rs/cors), with one exception: an origin that matches only an
 * entry with a `*` may read but not write, and may never send credentials. All functions are pure.
 */

import type { HttpApiSection } from '@quorate/config'

export type CorsPolicy = Pick<HttpApiSection, Extract<keyof HttpApiSection, `cors${string}`>>

export interface CorsRequest {
  readonly origin: string | undefined
  readonly method: string
  /** The headers `Access-Control-Request-Method` and `Access-Control-Request-Headers` of a preflight request. */
  readonly requestMethod: string | undefined
  readonly requestHeaders: string | undefined
}

type Headers = Record<string, string>

/** The allowed request headers if none are configured. */
const SIMPLE_HEADERS = ['accept', 'content-type', 'x-requested-with']

/** Whether `cors_allowed_origins` lists this origin explicitly, and not just through a wildcard. */
export function isNamed(policy: Pick<CorsPolicy, 'corsAllowedOrigins'>, origin: string): boolean {
  const asked = origin.toLowerCase()
  return policy.corsAllowedOrigins.some((allowed) => allowed !== '*' && allowed.toLowerCase() === asked)
}

/** Whether the origin matches a wildcard entry (one with a `*`) in `cors_allowed_origins`. */
export function matchesPattern(policy: Pick<CorsPolicy, 'corsAllowedOrigins'>, origin: string): boolean {
  const asked = origin.toLowerCase()
  return policy.corsAllowedOrigins.some((entry) => {
    const star = entry.indexOf('*')
    if (star === -1) return false
    const head = entry.slice(0, star).toLowerCase()
    const tail = entry.slice(star + 1).toLowerCase()
    return asked.length >= head.length + tail.length && asked.startsWith(head) && asked.endsWith(tail)
  })
}

/** Returns the headers that grant access to an origin, or undefined if the origin may not use this method. */
function originHeaders(policy: CorsPolicy, origin: string | undefined, method: string): Headers | undefined {
  if (origin === undefined || !methodAllowed(policy, method)) return undefined
  if (isNamed(policy, origin)) {
    const headers = { 'Access-Control-Allow-Origin': origin }
    return policy.corsAllowCredentials ? { ...headers, 'Access-Control-Allow-Credentials': 'true' } : headers
  }
  const reads = method === 'GET' || method === 'HEAD'
  if (!reads || !matchesPattern(policy, origin)) return undefined
  return { 'Access-Control-Allow-Origin': policy.corsAllowedOrigins.includes('*') ? '*' : origin }
}

const methodAllowed = (policy: CorsPolicy, method: string): boolean =>
  (policy.corsAllowedMethods.length === 0 ? ['GET', 'POST', 'HEAD'] : policy.corsAllowedMethods).some(
    (allowed) => allowed.toUpperCase() === method.toUpperCase()
  )

/** The headers of the answer to a preflight request. */
export function preflightHeaders(policy: CorsPolicy, request: CorsRequest): Headers {
  const vary = { Vary: 'Origin, Access-Control-Request-Method, Access-Control-Request-Headers' }
  const { origin, requestMethod = '', requestHeaders = '' } = request
  const asked = requestHeaders
    .split(',')
    .map((name) => name.trim().toLowerCase())
    .filter((name) => name !== '')
  const allowed =
    policy.corsAllowedHeaders.length === 0
      ? SIMPLE_HEADERS
      : policy.corsAllowedHeaders.map((name) => name.toLowerCase())
  const headersAllowed = allowed.includes('*') || asked.every((name) => allowed.includes(name))
  const allowance = originHeaders(policy, origin, requestMethod.toUpperCase())
  if (allowance === undefined || !headersAllowed) return vary
  return {
    ...vary,
    ...allowance,
    'Access-Control-Allow-Methods': requestMethod.toUpperCase(),
    ...(asked.length > 0 ? { 'Access-Control-Allow-Headers': requestHeaders } : {}),
    ...(policy.corsMaxAgeMs > 0 ? { 'Access-Control-Max-Age': String(Math.floor(policy.corsMaxAgeMs / 1000)) } : {})
  }
}

/** Returns the CORS headers for the response to any request other than a preflight request. */
export function corsHeaders(policy: CorsPolicy, request: CorsRequest): Headers {
  const allowance = originHeaders(policy, request.origin, request.method)
  if (allowance === undefined) return { Vary: 'Origin' }
  return {
    Vary: 'Origin',
    ...allowance,
    ...(policy.corsExposedHeaders.length > 0
      ? { 'Access-Control-Expose-Headers': policy.corsExposedHeaders.join(', ') }
      : {})
  }
}

/**
 * CORS headers that allow every origin, for a route whose secret URL is its only credential. Browsers do not allow
 * cookies or passwords together with the origin `*`.
 */
export const anyOriginHeaders: Headers = {
  'Access-Control-Allow-Origin': '*',
  'Access-Control-Allow-Methods': 'POST',
  'Access-Control-Allow-Headers': '*'
}
