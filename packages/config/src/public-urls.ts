/** The addresses under which browsers reach the web page and the content of a peer. The page makes its links from them, and `doctor` compares them. */

import { listenOptions } from './addresses/listen-options.ts'
import { ownHostNames, publicHostOf } from './own-host-names.ts'
import type { ServiceConfig } from './schema.ts'

/** The most host names that a peer reports of each kind. */
const MAX_HOSTS = 64
const MAX_HOST_CHARACTERS = 253

export interface PublicGateway {
  /** Without a slash at the end. */
  readonly url: string
  /** Whether each CID and IPNS name has a host name of its own. */
  readonly hasSubdomains: boolean
}

/** A `public_url` to which a path can be appended. */
export const baseOf = (publicUrl: string): string => new URL(publicUrl).href.replace(/\/+$/, '')

/** @returns undefined if `api.gateway.public_url` is not set */
export function publicGateway({ gateway }: ServiceConfig['api']): PublicGateway | undefined {
  if (!gateway?.publicUrl) return undefined
  const { hostname, pathname } = new URL(gateway.publicUrl)
  const hasSubdomains = pathname === '/' && gateway.subdomainHosts.some((name) => name.toLowerCase() === hostname)
  return { url: baseOf(gateway.publicUrl), hasSubdomains }
}

/** The host names and addresses of the web page and of content. A section without `public_url` is called by the addresses on which it listens. */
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
    // The page links to such a gateway by its own host name.
    ...ofGateway.flatMap((host) => (isAny(host) ? pageHosts : host))
  ]
  const plain = (hosts: readonly string[]): string[] =>
    [...new Set(hosts.map((host) => host.toLowerCase().replace(/^\*\.|^\[|[\].]$/g, '')))]
      .filter((host) => host.length <= MAX_HOST_CHARACTERS)
      .slice(0, MAX_HOSTS)
  return { pageHosts: plain(pageHosts), contentHosts: plain(contentHosts) }
}
