/**
 * Finds the content that an address names: by its CID, by an IPNS name, or by the DNSLink of its host. Called by `gateway.ts`.
 *
 * @see https://specs.ipfs.tech/http-gateways/dnslink-gateway/
 */

import { isIP } from 'node:net'
import { BoundedMap } from '@quorate/base'
import { ApiError, BadRequestError, RouteNotFoundError } from '@quorate/client/api'
import { clientOf, codeOf, ignoredHost, mayBeForwarded, refusePath } from '@quorate/http'
import { cidText, type NamedPath } from '@quorate/ipfs/dag'
import type { CurrentDenyList, Names, ResolvedName } from '@quorate/ports'
import type { FastifyRequest } from 'fastify'
import { quoted } from './errors.ts'
import { checkedLabel, domainOf, type Host, keyOf, labelOfCid, labelOfName } from './hosts.ts'
import { type Address, type ContentRequest, parseRoot, withoutDots } from './request.ts'

/** How long a host without a DNSLink serves `/ipfs/…` before DNS is asked again. */
const RECHECK_MS = 60_000
const MAX_HOSTS = 1024
const SECTION = 'api.gateway'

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
  /** For hosts without a DNSLink, when to ask again, by `performance.now()`. For the others, `site`. */
  readonly #known = new BoundedMap<string, number | 'site'>(MAX_HOSTS)

  constructor(names: Pick<Names, 'resolve'>, stopping: AbortSignal, denyList?: Pick<CurrentDenyList, 'get'>) {
    this.#denyList = denyList
    this.#names = names
    this.#stopping = stopping
  }

  /** Returns a promise only if a name must be resolved. @throws {ApiError} if the address names nothing */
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
    // A proxy on this machine may call it `localhost`, while the browser is elsewhere.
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
      // Only a record can say what a key names, so the lack of one does not prove that there is nothing.
      if (codeOf(cause) !== 'content-not-found' || keyOf(name) === undefined) throw cause
      throw new ApiError('content-not-found', (cause as Error).message, { status: 502, cause })
    }
    if (names.length > 0 || keyOf(name) === undefined) throw notRecord(`/ipns/${[name, ...names].join('/')}`)
    return { recordOf: name }
  }

  /** A denied name is not looked up. */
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
   * A site does not serve other content as pages, because they could read its data. Blocks, CAR files and records are harmless downloads.
   * Requests to a host that is not a site do not wait for DNS, except for the first.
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
      // A gateway keeps working while DNS does not, but a site does not turn into a gateway.
      const mayBeSite = code === 'rate-limited' || (!isAbsent && this.#known.get(host.name) === 'site')
      if (mayBeSite || !isContentPath(address)) {
        // The name is then that of the gateway, and a DNS record for it would not help.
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

/** Tells the usual mistakes with a site and its reverse proxy apart. */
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
  // With its default settings, nginx sends no header that reveals it.
  return `${noSite}: ${paths}. A reverse proxy in front of a site must pass on the Host header of the browser`
}

const schemeOf = (request: FastifyRequest): string => (clientOf(request.raw).isHttps ? 'https' : request.protocol)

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
