/**
 * Redirects of requests whose path has a slash too many, as in IPFS Cluster: clients with the base URL `http://host:9094/` ask for `//pins`. Called by the
 * REST API and the Pinning Service API.
 */

import type { IncomingMessage } from 'node:http'
import { pathOf } from './http-listener.ts'

/** Returns the path without repeated slashes and without one at the end, and the query. Undefined if the path has none of these. */
export function cleanLocation(request: IncomingMessage): string | undefined {
  const path = pathOf(request)
  // A complete URL is a valid path too, and has other slashes.
  const isRepeated = path.startsWith('/') && path.includes('//')
  if (!isRepeated && (path.length === 1 || !path.endsWith('/'))) return undefined
  const clean = path.replace(/\/+/g, '/').replace(/\/$/, '')
  // Browsers interpret a path that starts with a slash and a backslash as another host.
  if (clean === '' || clean[1] === '\\') return '/'
  return clean + (request.url ?? '').slice(path.length)
}
