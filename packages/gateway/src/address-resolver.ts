/**
 * Resolves the URL of a gateway request to content. The URL can identify the content by a CID, by an IPNS name, or by
 * the DNSLink record of its host. Called by `gateway.ts`.
 *
 * A host with a DNSLink record is called a *site*. Any other host acts as an ordinary path gateway and serves `/ipfs/…`
 * and `/ipns/…`.
 *
 * @see https://specs.ipfs.tech/http-gateways/dnslink-gateway/
 */

import { isIP } from 'node:net'
import { BoundedMap } from '@quorate/base'
import { ApiError, BadRequestError, RouteNotFoundError } from '@quorate/client/api'
import { callerOf, codeOf, ignoredHost, mayBeForwarded, refusePath } from '@quorate/http'
import { cidText, type NamedPath } from '@quorate/ipfs/dag'
import type { CurrentDenyList, Names, ResolvedName } from '@quorate/ports'
import type { FastifyRequest } from 'fastify'
import { quoted } from './errors.ts'
import { checkedLabel, domainOf, type Host, keyOf, labelOfCid, labelOfName } from './hosts.ts'
import { type Address, type ContentRequest, parseRoot, withoutDots } from './request.ts'

/** How long a host is remembered as having no DNSLink record before DNS is queried again. */
const RECHECK_MS = 60_000
const MAX_HOSTS = 1024
const SECTION = 'api.gateway'

/** What a URL resolves to: content to serve, a redirect, or the IPNS key whose raw record was requested. */
export type Target =
  | ContentRequest
  | { readonly redirect: string; readonly status: 301 | 302 }
  | { readonly recordOf: string }

interface Resolved extends ResolvedName {
  readonly via: readonly NamedPath[]
}

export class AddressResolver {
  readonly #names: Pick<Names, 'resolve'>
  readonly #stopping: AbortSignal
  readonly #denyList: Pick<CurrentDenyList, 'get'> | undefined
  /**
   * What is known about each host: `site` if it has a DNSLink record, and otherwise the time (by `performance.now()`)
   * at which to query DNS again.
   */
  readonly #known = new BoundedMap<string, number | 'site'>(MAX_HOSTS)

  constructor(names: Pick<Names, 'resolve'>, stopping: AbortSignal, denyList?: Pick<CurrentDenyList, 'get'>) {
    this.#denyList = denyList
    this.#names = names
    this.#stopping = stopping
  }

  /**
   * Resolves the URL of a request. The result is a promise only if a name has to be looked up.
   *
   * @throws {ApiError} if the URL is invalid or does not resolve to any content
   */
  resolve(request: FastifyRequest, host: Host, address: Address, signal: AbortSignal): Target | Promise<Target> {
    if (host.kind === 'domain' && !this.#isForPaths(host.name, address))
      return this.#byDnsLink(request, host, address, signal)
    if (host.kind !== 'subdomain') return this.#byPath(request, host, address, signal)
    const { namespace, id, parent } = host
    if (namespace === 'ipfs') return byCid(checkedLabel(id, 'CID'), address.parts, address, true)
    const key = keyOf(id)
    if (key !== undefined && key !== id)
      return { redirect: `${schemeOf(request)}://${key}.ipns.${parent}${address.path}${address.search}`, status: 301 }
    return this.#byName(key ?? domainOf(id), address.parts, address, true, signal)
  }

  #byPath(request: FastifyRequest, host: Host, address: Address, signal: AbortSignal): Target | Promise<Target> {
    const [namespace, id, ...names] = address.parts
    if ((namespace !== 'ipfs' && namespace !== 'ipns') || id === undefined || id === '')
      throw new RouteNotFoundError(`not found: ${whyNoSite(request, host, address)}`)
    if (/^(?:\/[^/]*)?\/[^/]*%2f/i.test(address.path))
      throw new BadRequestError(`invalid path ${quoted(address.path)}: its root contains an escaped slash`)
    const rest = (): string => address.path.split('/').slice(3).join('/') + address.search
    // Behind a proxy, do not redirect to a subdomain of `localhost`. A proxy on this machine may call the gateway as
    // `localhost` while the browser runs on another machine, where that name does not lead to the gateway.
    const hasSubdomains = host.kind === 'parent' || (host.kind === 'local' && !mayBeForwarded(request.raw))
    if (address.form === 'file' && hasSubdomains) {
      const label = namespace === 'ipfs' ? labelOfCid(parseRoot(id)) : labelOfName(id)
      return { redirect: `${schemeOf(request)}://${label}.${namespace}.${request.headers.host}/${rest()}`, status: 301 }
    }
    if (namespace === 'ipfs') return byCid(id, names, address, false)
    const key = address.form === 'file' && /^(?:1|Qm)/.test(id) ? keyOf(id) : undefined
    if (key !== undefined) return { redirect: `/ipns/${key}/${rest()}`, status: 302 }
    return this.#byName(id, names, address, false, signal)
  }

  async #byName(
    name: string,
    names: readonly string[],
    address: Address,
    hasOwnHost: boolean,
    signal: AbortSignal
  ): Promise<Target> {
    try {
      if (address.form !== 'ipns-record')
        return ofName(name, await this.#resolve(name, names, signal), names, address, hasOwnHost)
    } catch (cause) {
      // Respond with 502 instead of 404 for an IPNS key. Failing to find a record does not prove that the key has none.
      if (codeOf(cause) !== 'content-not-found' || keyOf(name) === undefined) throw cause
      throw new ApiError('content-not-found', (cause as Error).message, { status: 502, cause })
    }
    if (names.length > 0 || keyOf(name) === undefined) throw notRecord(`/ipns/${[name, ...names].join('/')}`)
    return { recordOf: name }
  }

  /**
   * Resolves an IPNS name or a domain. A name can point to another name, and each name in that chain is checked against
   * the deny list before it is looked up.
   */
  async #resolve(name: string, below: readonly string[], signal: AbortSignal): Promise<Resolved> {
    const via: NamedPath[] = []
    const onName = (step: NamedPath): void => {
      const list = this.#denyList?.get()
      if (list?.hasFileRules === true) refusePath(list, step, withoutDots(below))
      via.push(step)
    }
    return { ...(await this.#names.resolve(name, { signal, onName })), via }
  }

  /**
   * Whether a request for `/ipfs/…` or `/ipns/…` can be served by its path at once, without first looking up the
   * DNSLink record of its host.
   *
   * A host with a DNSLink record is a web site of its own. It must not serve other content under `/ipfs/…` as web
   * pages, because those pages would share the site's origin and could read its data. Raw blocks, CAR files and IPNS
   * records are harmless downloads, so every host serves them.
   *
   * For a host without a DNSLink record, only the first request waits for DNS. Later lookups run in the background.
   */
  #isForPaths(name: string, address: Address): boolean {
    if (!isContentPath(address)) return false
    if (address.form === 'raw' || address.form === 'car' || address.form === 'ipns-record') return true
    const known = this.#known.get(name)
    if (typeof known !== 'number') return false
    if (known <= performance.now()) {
      this.#known.set(name, performance.now() + RECHECK_MS)
      this.#names.resolve(name, { signal: this.#stopping }).then(
        () => this.#known.set(name, 'site'),
        () => undefined
      )
    }
    return true
  }

  async #byDnsLink(
    request: FastifyRequest,
    host: Host & { kind: 'domain' },
    address: Address,
    signal: AbortSignal
  ): Promise<Target> {
    let resolved: Resolved
    try {
      resolved = await this.#resolve(host.name, address.parts, signal)
    } catch (error) {
      signal.throwIfAborted()
      const code = codeOf(error)
      if (code === 'content-denied') throw error
      const isAbsent = code === 'content-not-found' || code === 'bad-request'
      // If DNS fails, a host normally goes on serving `/ipfs/…` and `/ipns/…` paths. A host that is known to have a
      // DNSLink record must not do so, because that content would share the origin of the host's web site.
      const mayBeSite = code === 'rate-limited' || (!isAbsent && this.#known.get(host.name) === 'site')
      if (mayBeSite || !isContentPath(address)) {
        // The request may have come through an untrusted proxy, whose `X-Forwarded-Host` was ignored. The name that was
        // looked up is then the gateway's own, and not the one that the browser used. Say so in the error, because
        // adding a DNS record for the gateway's name would not help.
        const ignored = isAbsent ? ignoredHost(request.raw, SECTION) : undefined
        throw ignored === undefined ? error : new ApiError('content-not-found', ignored, { cause: error })
      }
      this.#known.set(host.name, performance.now() + RECHECK_MS)
      return await this.#byPath(request, host, address, signal)
    }
    this.#known.set(host.name, 'site')
    if (address.form === 'ipns-record') throw notRecord(host.name)
    return ofName(host.name, resolved, address.parts, address, true)
  }
}

const isContentPath = ({ parts }: Address): boolean => parts[0] === 'ipfs' || parts[0] === 'ipns'

/**
 * Explains why the host of a request is not served as a web site with a DNSLink record. The message distinguishes the
 * common mistakes in configuring such a site and its reverse proxy.
 */
function whyNoSite({ raw, headers }: FastifyRequest, host: Host, address: Address): string {
  const paths = 'content is at /ipfs/<CID> and /ipns/<name>'
  if (isContentPath(address)) return `the path names nothing: ${paths}`
  const ignored = ignoredHost(raw, SECTION)
  if (ignored !== undefined) return ignored
  const name = (headers.host ?? '').replace(/:\d+$/, '')
  const noSite = `the host ${quoted(name)} is not a site`
  if (host.kind === 'parent') return `${noSite}, because it is in ${SECTION}.subdomain_hosts: ${paths}`
  if (name.includes('.') && !name.startsWith('[') && isIP(name) === 0)
    return `${noSite}, because it is not in ${SECTION}.allowed_hosts: ${paths}`
  // A proxy may be the cause even though none was detected. With its default settings, nginx adds no header that
  // identifies it as a proxy.
  return `${noSite}: ${paths}. A reverse proxy in front of a site must pass on the Host header of the browser`
}

const schemeOf = (request: FastifyRequest): string => (callerOf(request.raw).isHttps ? 'https' : request.protocol)

const notRecord = (what: string): ApiError =>
  new ApiError('bad-request', `${quoted(what)} has no IPNS record: ask for /ipns/<key>`)

function byCid(id: string, names: readonly string[], address: Address, hasOwnHost: boolean): ContentRequest {
  const root = parseRoot(id)
  if (address.form === 'ipns-record') throw notRecord(`/ipfs/${id}`)
  return {
    address,
    root,
    base: [],
    names: withoutDots(names),
    start: `/ipfs/${cidText(root)}`,
    hasOwnHost,
    ttlMs: undefined,
    via: []
  }
}

function ofName(
  name: string,
  { root, segments, ttlMs, via }: Resolved,
  names: readonly string[],
  address: Address,
  hasOwnHost: boolean
): ContentRequest {
  const start = `/ipns/${encodeURIComponent(name)}`
  return { address, root: parseRoot(root), base: segments, names: withoutDots(names), start, hasOwnHost, ttlMs, via }
}
