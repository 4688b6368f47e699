/**
 * Computes the redirect for a request whose path has extra slashes, as IPFS Cluster does. For example, a caller that is
 * configured with the base URL `http://host:9094/` requests `//pins`. Used by the REST API and the Pinning Service API.
 */

import type { IncomingMessage } from 'node:http'
import { pathOf } from './admission.ts'

/**
 * Returns the URL to redirect to: the path without repeated or trailing slashes, followed by the original query.
 * Returns undefined if the path is already clean.
 */
export function cleanLocation(request: IncomingMessage): string | undefined {
  const path = pathOf(request)
  // The request target may also be an absolute URL. The `//` after its scheme is not a repeated slash.
  const isRepeated = path.startsWith('/') && path.includes('//')
  if (!isRepeated && (path.length === 1 || !path.endsWith('/'))) return undefined
  const clean = path.replace(/\/+/g, '/').replace(/\/$/, '')
  // Browsers interpret a path that starts with a slash and a backslash as another host.
  if (clean === '' || clean[1] === '\\') return '/'
  return clean + (request.url ?? '').slice(path.length)
}
