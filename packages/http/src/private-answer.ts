/**
 * Keeps the answers to requests with credentials out of shared caches. nginx stores an answer whatever `Authorization` its request had, and would then
 * send it to anybody. Called by `http-listener.ts`.
 */

import type { OutgoingHttpHeaders, ServerResponse } from 'node:http'

/** A `private` with a list of headers covers only those. */
const FOR_SHARED_CACHES = /^(?:public|private|s-maxage)\b/i

/** The same `Cache-Control`, but only for the cache of the client. */
function privately(value = ''): string {
  const directives = value.match(/[^\s,](?:"[^"]*"|[^,"])*/g) ?? []
  return ['private', ...directives.filter((directive) => !FOR_SHARED_CACHES.test(directive))].join(', ')
}

/** Every answer passes `writeHead`, also one that bypasses fastify, comes from a cache, or is passed on from Kubo. So no route can forget the rule. */
export function keepPrivate(response: ServerResponse): void {
  const writeHead = response.writeHead.bind(response)
  response.writeHead = ((status: number, headers: OutgoingHttpHeaders = {}) => {
    for (const [name, value] of Object.entries(headers)) if (value !== undefined) response.setHeader(name, value)
    response.setHeader('cache-control', privately(response.getHeader('cache-control')?.toString()))
    return writeHead(status)
  }) as ServerResponse['writeHead']
}
