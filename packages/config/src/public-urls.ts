/**
 * Works out the addresses at which browsers reach a peer's web page and its gateway. The web page builds its links from
 * these addresses, and `doctor` checks whether the page and the gateway share a host.
 */

import { listenOptions } from './addresses/listen-options.ts'
import { ownHostNames, publicHostOf } from './own-host-names.ts'
import type { ServiceConfig } from './schema.ts'

/** Maximum number of hosts in each of the two lists that `browserHosts` returns. */
const MAX_HOSTS = 64
const MAX_HOST_CHARACTERS = 253

export interface PublicGateway {
  /** The public URL of the gateway, without a trailing slash. */
  readonly url: string
  /** Whether the gateway serves each CID and IPNS name under a subdomain of its own. */
  readonly hasSubdomains: boolean
}

/** Normalizes a `public_url` and removes its trailing slashes, so that a path can be appended. */
export const baseOf = (publicUrl: string): string => new URL(publicUrl).href.replace(/\/+$/, '')

/** Describes how browsers reach the gateway. Returns undefined if `api.gateway.public_url` is not set. */
export function publicGateway({ gateway }: ServiceConfig['api']): PublicGateway | undefined {
  if (!gateway?.publicUrl) return undefined
  const { hostname, pathname } = new URL(gateway.publicUrl)
  const hasSubdomains = pathname === '/' && gateway.subdomainHosts.some((name) => name.toLowerCase() === hostname)
  return { url: baseOf(gateway.publicUrl), hasSubdomains }
}

/**
 * Returns the host names and IP addresses under which browsers reach the web page (`pageHosts`) and the gateway
 * (`contentHosts`). If a section has no `public_url`, its listen addresses are included.
 */
export function browserHosts({ api, cluster }: ServiceConfig): { pageHosts: string[]; contentHosts: string[] } {
  const { gateway } = api
  const page = api.restapi?.ui === true ? api.restapi : undefined
  const builtIn = ['*', ...ownHostNames(api, cluster.datacenter)]
  const named = (section: typeof page | typeof gateway): string[] =>
    [...publicHostOf(section), ...(section?.allowedHosts ?? [])].filter((name) => !builtIn.includes(name))
  const listening = (section: typeof page | typeof gateway): string[] =>
    (section?.publicUrl === '' ? section.httpListenMultiaddress : [])
      .filter((address) => !address.startsWith('/unix/'))
      .map((address) => listenOptions(address).host)
  const isAny = (host: string): boolean => host === '0.0.0.0' || host === '::'
  const ofGateway = listening(gateway)
  const pageHosts = [
    ...named(page),
    ...listening(page).flatMap((host) =>
      isAny(host) ? ['127.0.0.1', ...ofGateway.filter((one) => !isAny(one))] : host
    )
  ]
  const contentHosts = [
    ...named(gateway),
    ...(gateway?.subdomainHosts ?? []),
    // If the gateway listens on a wildcard address, the web page links to it under the page's own host name.
    ...ofGateway.flatMap((host) => (isAny(host) ? pageHosts : host))
  ]
  const plain = (hosts: readonly string[]): string[] =>
    [...new Set(hosts.map((host) => host.toLowerCase().replace(/^\*\.|^\[|[\].]$/g, '')))]
      .filter((host) => host.length <= MAX_HOST_CHARACTERS)
      .slice(0, MAX_HOSTS)
  return { pageHosts: plain(pageHosts), contentHosts: plain(contentHosts) }
}
