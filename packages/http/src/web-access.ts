/**
 * Decides which web pages may use an HTTP endpoint. Browsers let any page send requests to the local machine and the
 * local network. Without these checks, a malicious page that an operator opens could pin, unpin and add members.
 * `admission.ts` calls these pure functions for each request.
 *
 * Callers other than browsers send no `Origin` header. They pass the checks if they use the peer's IP address or a
 * local host name. `cors.ts` creates the headers that let an allowed page read the response.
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
  /** Whether a trusted proxy reports that the caller uses HTTPS. */
  readonly isHttps?: boolean | undefined
  readonly origin: string | undefined
  /**
   * The headers `Sec-Fetch-Site` and `Sec-Fetch-Dest`. Browsers send them even in requests that have no `Origin`, such
   * as requests for images.
   */
  readonly fetchSite: string | undefined
  readonly fetchDest: string | undefined
}

/**
 * Domain suffixes under which nobody can register a public name:
 *
 * - the special-use domains of RFC 6761, RFC 6762 and RFC 8375
 * - `internal`, which ICANN has reserved for private use
 * - suffixes that routers and companies commonly use
 * - `svc` of Kubernetes
 *
 * The short Kubernetes form `NAME.NAMESPACE` is not accepted, because a namespace may have the name of a public
 * top-level domain, such as `dev` or `app`.
 */
const LOCAL_DOMAINS = '.localhost .local .internal .home.arpa .localdomain .lan .home .corp .svc'.split(' ')

/**
 * Rejects host names that an attacker might control, to prevent DNS rebinding. In that attack, `attacker.example`
 * serves a page and then changes its DNS record to 127.0.0.1. The browser then treats the page and this endpoint as the
 * same origin. The attack needs a public DNS name, so IP addresses and local names are safe.
 *
 * The check is not needed with HTTPS, because the certificate would not match the attacker's name. It is also not
 * needed with basic authentication, because browsers send a password only to the host for which it was entered.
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

/** Whether an entry of `allowed_hosts` matches a host name. Both arguments must be in lower case. */
export const isAllowedBy = (entry: string, name: string): boolean =>
  entry === '*' || entry === name || (entry.startsWith('*.') && name.endsWith(entry.slice(1)))

/**
 * Rejects requests from web pages of other origins, unless the origin is in `cors_allowed_origins`. An origin that
 * matches only an entry with a `*` may read but not write.
 *
 * @returns the reason if the request is rejected, otherwise undefined
 */
export function originRefusal(policy: WebAccessPolicy, request: WebRequest): string | undefined {
  const { host, origin, method, fetchSite, fetchDest } = request
  const reads = method === 'GET' || method === 'HEAD' || method === 'OPTIONS'
  const setting = `${policy.section}.cors_allowed_origins`
  if (origin === undefined) {
    // Allow a link that the user follows from another site. Refuse embedded images and frames, because they load
    // without any action by the user.
    const isEmbedded = (fetchSite === 'cross-site' || fetchSite === 'same-site') && fetchDest !== 'document'
    if (!isEmbedded || (reads && policy.corsAllowedOrigins.includes('*'))) return undefined
    return `web pages of other origins may not use this API, see ${setting}`
  }
  // Allow a page that this endpoint itself has served, possibly through a proxy.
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
