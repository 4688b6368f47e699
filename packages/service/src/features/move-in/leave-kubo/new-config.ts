/**
 * Pure functions that compute two versions of `service.json`: the one in which the embedded node replaces Kubo, and the
 * one for switching back.
 */

import { isDeepStrictEqual } from 'node:util'
import {
  applyEnvironment,
  chooseKubo,
  type Environment,
  type JsonObject,
  objectAt,
  type ServiceConfig,
  sections
} from '@quorate/config'
import type { KuboNode } from './kubo-node.ts'

const PROXY_KEYS_OF_KUBO = /^(?:node_|extract_headers_)/
const TCP = /^\/ip[46]\/([^/]+)\/tcp\/(\d+)$/

export const portOf = (address: string): string | undefined => /\/tcp\/([1-9]\d*)/.exec(address)?.[1]

export interface NewConfigInit {
  /** The current `service.json` as a document. `config` is its parsed form. */
  readonly document: JsonObject
  readonly config: ServiceConfig
  readonly env: Environment
  /** The `embedded` section as `init` would write it. */
  readonly defaults: JsonObject
  readonly kubo: Pick<KuboNode, 'config' | 'privateBecause'>
  /** The IP addresses of this machine. Kubo may run on another machine, whose listen addresses cannot be taken over. */
  readonly ownIps: readonly string[]
  /** The folders in which to store the content. If empty, the configured disks are kept. */
  readonly disks: readonly string[]
  /** The denylist files that the peer takes over. */
  readonly denylists?: readonly string[]
}

/**
 * Returns the configuration in which the embedded node takes over Kubo's addresses, privacy settings, gateway and
 * denylists.
 */
export function withEmbeddedNode(init: NewConfigInit): JsonObject {
  const { document, config, env, defaults, kubo, ownIps, disks, denylists = [] } = init
  const next = structuredClone(document)
  const { Addresses, Provide, Gateway } = kubo.config
  const here = (addresses: readonly string[]): string[] =>
    addresses.filter((address) => {
      const ip = TCP.exec(address)?.[1] ?? ''
      return ['0.0.0.0', '::', '::1', ...ownIps].includes(ip) || ip.startsWith('127.')
    })

  if (denylists.length > 0) {
    // The peer's own files come last, so their rules keep their effect.
    const cluster = objectAt(next, ['cluster'])
    const added = denylists.filter((path) => !config.cluster.denylistFiles.includes(path))
    next.cluster = { ...cluster, denylist_files: [...added, ...((cluster?.denylist_files ?? []) as string[])] }
  }

  const connectors = objectAt(next, ['ipfs_connector'])!
  const limits = Object.entries(objectAt(next, sections.ipfshttp.path) ?? {}).filter(
    ([key]) => !key.startsWith('node_')
  )
  const embedded = { ...defaults, ...Object.fromEntries(limits), ...objectAt(next, sections.embedded.path) }
  // Kubo's wildcard IPv6 address is not copied, because the machine may lack IPv6. The setting `listen_ipv6` covers it.
  const listen = here(Addresses.Swarm).filter((address) => !address.startsWith('/ip6/::/'))
  const announce = [...Addresses.Announce, ...Addresses.AppendAnnounce].filter((address) => /\/tcp\/\d+$/.test(address))
  for (const [key, addresses] of Object.entries({ listen_multiaddress: listen, announce_multiaddress: announce }))
    if (addresses.length > 0 && isDeepStrictEqual(embedded[key], defaults[key])) embedded[key] = addresses
  if (kubo.privateBecause !== undefined) embedded.network = 'private'
  if (Provide.Enabled === false) embedded.announce = 'none'
  if (disks.length > 0) embedded.disks = disks.map((folder) => ({ folder }))
  delete connectors.ipfshttp
  connectors.embedded = embedded
  // The environment variables for this section are written into the file, as `init` does.
  applyEnvironment({ ipfs_connector: connectors }, env)

  const proxy = objectAt(next, sections.ipfsproxy.path) ?? {}
  for (const key of Object.keys(proxy)) if (PROXY_KEYS_OF_KUBO.test(key)) delete proxy[key]

  const addresses = here(Addresses.Gateway).filter(portOf)
  if (addresses.length === 0) return next
  const own = config.api.gateway
  const gateway = { ...objectAt(next, sections.gateway.path) }
  const others = own?.httpListenMultiaddress.filter((address) => !addresses.map(portOf).includes(portOf(address)))
  gateway.http_listen_multiaddress = [...addresses, ...(others ?? [])]
  const hosts = Object.entries(Gateway.PublicGateways ?? {}).filter(([host, spec]) => spec && !host.includes('*'))
  const addHosts = (key: string, present: readonly string[], useSubdomains: boolean): void => {
    const added = hosts.filter(([, spec]) => (spec?.UseSubdomains ?? false) === useSubdomains)
    if (added.length > 0) gateway[key] = [...new Set([...present, ...added.map(([host]) => host.replace(/:\d+$/, ''))])]
  }
  addHosts('subdomain_hosts', own?.subdomainHosts ?? [], true)
  addHosts('allowed_hosts', own?.allowedHosts ?? [], false)
  next.api = { ...objectAt(next, ['api']), gateway }
  return next
}

/**
 * Returns the configuration for switching back. It names Kubo explicitly, because an environment variable cannot select
 * Kubo once the embedded node has content.
 */
export function withKubo({ document, config }: Pick<NewConfigInit, 'document' | 'config'>): JsonObject {
  const back = structuredClone(document)
  chooseKubo(back, config.folder, {}, { hasBlocks: false, kubo: config.replacingKubo })
  return back
}
