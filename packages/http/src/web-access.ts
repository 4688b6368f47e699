/**
 * Decides which web pages may use an HTTP endpoint. Browsers let any page send requests to this machine and to the local network, so without this check
 * a malicious page that an operator opens could pin, unpin and add members. Pure functions, called by `http-listener.ts` for each request.
 *
 * Other clients send no `Origin`, and may use the address or a local name of the peer. `cors.ts` creates the headers that let a page read the answer.
 */

import { isIP } from 'node:net'
import { type CorsPolicy, isNamed, matchesPattern } from './cors.ts'

export interface WebAccessPolicy extends Pick<CorsPolicy, 'corsAllowedOrigins'> {
  /** The name of the configuration section, for messages. */
  readonly section: string
  /** Additional host names of this endpoint. `*.example.org` allows the names in that domain, and `*` every name. */
  readonly allowedHosts: readonly string[]
  /** The host name of this machine. */
  readonly hostname: string
}

/** The parts of a request that are checked. */
export interface WebRequest {
  readonly method: string
  readonly host: string | undefined
  /** Whether a trusted proxy reports that the client uses HTTPS. */
  readonly isHttps?: boolean | undefined
  readonly origin: string | undefined
  /** `Sec-Fetch-Site` and `Sec-Fetch-Dest`. Browsers also send them with requests without an `Origin`, for example for images. */
  readonly fetchSite: string | undefined
  readonly fetchDest: string | undefined
}

/**
 * Domains without public names: those of RFC 6761, RFC 6762 and RFC 8375, `internal`, which ICANN has reserved for private use, those that routers and
 * companies commonly use, and `svc` of Kubernetes. `NAME.NAMESPACE` of Kubernetes is missing, because a namespace may be called `dev` or `app`.
 */
const LOCAL_DOMAINS = '.localhost .local .internal .home.arpa .localdomain .lan .home .corp .svc'.split(' ')

/**
 * Rejects host names that an attacker may own, to prevent DNS rebinding: `attacker.example` serves a page and then changes its DNS entry to 127.0.0.1, so
 * that the page and this endpoint have the same origin for the browser. The attack needs a public DNS name, so addresses and local names are safe.
 *
 * The check is not needed with HTTPS, because the certificate does not match the name. It is also not needed with basic authentication, because
 * browsers send a password only to the host for which it was entered.
 *
 * @returns the reason if the request is rejected, otherwise undefined
 */
export function hostRefusal(policy: Omit<WebAccessPolicy, 'corsAllowedOrigins'>, host: string): string | undefined {
  const name = URL.parse(`http://${host}`)?.hostname.replace(/\.$/, '')
  if (name === undefined) return `the Host header ${shown(host)} is neither a name nor an address`
  const isKnown =
    isIP(name.replace(/^\[|\]$/g, '')) !== 0 ||
    !name.includes('.') ||
    name === policy.hostname.toLowerCase() ||
    LOCAL_DOMAINS.some((domain) => name.endsWith(domain)) ||
    policy.allowedHosts.some((allowed) => isAllowedBy(allowed.toLowerCase(), name))
  if (isKnown) return undefined
  return `this peer does not know the host name ${shown(name)}: add it to ${policy.section}.allowed_hosts, or call the peer by its address`
}

/** Both are in lower case. */
export const isAllowedBy = (entry: string, name: string): boolean =>
  entry === '*' || entry === name || (entry.startsWith('*.') && name.endsWith(entry.slice(1)))

/**
 * Rejects requests from web pages of other origins. Origins in `cors_allowed_origins` are allowed, but those that match only by a `*` may only read.
 *
 * @returns the reason if the request is rejected, otherwise undefined
 */
export function originRefusal(policy: WebAccessPolicy, request: WebRequest): string | undefined {
  const { host, origin, method, fetchSite, fetchDest } = request
  const reads = method === 'GET' || method === 'HEAD' || method === 'OPTIONS'
  const setting = `${policy.section}.cors_allowed_origins`
  if (origin === undefined) {
    // A link that the user follows is allowed. Embedded images and frames load without the user's choice.
    const isEmbedded = (fetchSite === 'cross-site' || fetchSite === 'same-site') && fetchDest !== 'document'
    if (!isEmbedded || (reads && policy.corsAllowedOrigins.includes('*'))) return undefined
    return `web pages of other origins may not use this API, see ${setting}`
  }
  // The page comes from this endpoint, possibly through a proxy.
  const page = URL.parse(origin)
  const scheme = request.isHttps === true ? 'https:' : page?.protocol
  if (
    page !== null &&
    page.host !== '' &&
    page.protocol === scheme &&
    page.host === URL.parse(`${scheme}//${host ?? ''}`)?.host
  )
    return undefined
  if (isNamed(policy, origin)) return undefined
  if (!matchesPattern(policy, origin))
    return `web pages of ${shown(origin)} may not use this API: the origin is not in ${setting}`
  return reads
    ? undefined
    : `web pages of ${shown(origin)} may only read: ${setting} allows the origin by a "*" and not by its name`
}

const shown = (text: string): string => JSON.stringify(text.slice(0, 80))
