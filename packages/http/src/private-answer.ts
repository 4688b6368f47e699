/**
 * Keeps responses to authenticated requests out of shared caches. nginx caches a response regardless of the request's
 * `Authorization` header, and would then serve it to anybody. Used by `admission.ts`.
 */

import type { ServerResponse } from 'node:http'
import { beforeHead } from './before-head.ts'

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

/** Marks a response as `Cache-Control: private`, whichever route sends it. */
export function keepPrivate(response: ServerResponse): void {
  beforeHead(response, () =>
    response.setHeader('cache-control', privately(response.getHeader('cache-control')?.toString()))
  )
}
