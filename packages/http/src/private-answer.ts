/**
 * Keeps responses to authenticated requests out of shared caches. nginx caches a response regardless of the request's
 * `Authorization` header, and would then serve it to anybody. Used by `http-listener.ts`.
 */

import type { OutgoingHttpHeaders, ServerResponse } from 'node:http'

/**
 * Matches the `Cache-Control` directives that are replaced by a plain `private`. An existing `private` is replaced too,
 * because the form with a list of headers protects only those headers.
 */
const FOR_SHARED_CACHES = /^(?:public|private|s-maxage)\b/i

/** Rewrites a `Cache-Control` value so that only the caller's own cache may store the response. */
function privately(value = ''): string {
  const directives = value.match(/[^\s,](?:"[^"]*"|[^,"])*/g) ?? []
  return ['private', ...directives.filter((directive) => !FOR_SHARED_CACHES.test(directive))].join(', ')
}

/**
 * Marks a response as `Cache-Control: private` by wrapping its `writeHead`. Every response goes through `writeHead`,
 * even if it bypasses Fastify, comes from a cache or is forwarded from Kubo. No route can therefore miss this rule.
 */
export function keepPrivate(response: ServerResponse): void {
  const writeHead = response.writeHead.bind(response)
  response.writeHead = ((status: number, headers: OutgoingHttpHeaders = {}) => {
    for (const [name, value] of Object.entries(headers)) if (value !== undefined) response.setHeader(name, value)
    response.setHeader('cache-control', privately(response.getHeader('cache-control')?.toString()))
    return writeHead(status)
  }) as ServerResponse['writeHead']
}
