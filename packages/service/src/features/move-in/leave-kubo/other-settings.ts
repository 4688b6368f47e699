/**
 * Pure functions that list the Kubo settings which the peer does not take over. Every setting that differs from Kubo's
 * default is listed, including unknown ones, because any of them may restrict what is served or affect how the node is
 * reached.
 */

import { isDeepStrictEqual } from 'node:util'
import type { EmbeddedSection, ServiceConfig } from '@quorate/config'
import type { KuboConfig } from './kubo-node.ts'

/** Settings that are not listed, because they concern storage or are covered elsewhere in the plan. */
const SKIPPED =
  /^(?:Identity|Datastore|Mounts|Import|Migration|Version|Pinning|Addresses\.API|Gateway\.PublicGateways)$/
/** Sections that are listed as a whole, because their keys or values may be secret or numerous. */
const AS_A_WHOLE = /^(?:API\.Authorizations|Routing\.(?:Routers|Methods)|Peering\.Peers|Plugins\.Plugins)$/
/** Switches that `ipfs init` writes as false. For all other switches, false differs from the default. */
const OFF_BY_DEFAULT = /^(?:Experimental\.|\w+\.(?:Disable|No[A-Z]))/
const DEFAULTS: Readonly<Record<string, unknown>> = {
  'Discovery.MDNS.Enabled': true,
  'Experimental.OptimisticProvideJobsPoolSize': 0,
  'Ipns.ResolveCacheSize': 128
}

const ADVICE: readonly (readonly [RegExp, string])[] = [
  [/^Gateway\.NoFetch/, 'the gateway serves only what the cluster holds in any case'],
  [/^Gateway\.DeserializedResponses/, 'the gateway also serves files and sites, and not only blocks and CAR files'],
  [/^Gateway\.NoDNSLink/, 'the gateway serves the DNSLink of each host in api.gateway.allowed_hosts'],
  [
    /^Gateway\.PublicGateways/,
    'see allowed_hosts and subdomain_hosts in api.gateway. Restrict paths in a reverse proxy'
  ],
  [/^Gateway\.HTTPHeaders/, 'see headers and cors_allowed_origins in api.gateway'],
  [/^API\./, 'protect the IPFS proxy in api.ipfsproxy'],
  [/^(?:Swarm\.AddrFilters|Addresses\.NoAnnounce)/, 'see ipfs_connector.embedded.allowed_networks, or use a firewall'],
  [
    /^Addresses\.(?:Swarm|\w*Announce)/,
    'the node has TCP and WebSockets. See listen_multiaddress and announce_multiaddress in ipfs_connector.embedded'
  ],
  [/^(?:Bootstrap|Routing\.DelegatedRouters)/, 'see bootstrap_multiaddress and routers in ipfs_connector.embedded'],
  [/^(?:Provider?|Reprovider)\./, 'see ipfs_connector.embedded.announce'],
  [/^DNS\./, 'see cluster.dns_servers']
]

type Setting = readonly [key: string, value: unknown]

const isObject = (value: unknown): value is object => typeof value === 'object' && value !== null
const isUnset = (value: unknown): boolean =>
  [null, undefined, '', 'auto'].includes(value as string) || (isObject(value) && Object.values(value).every(isUnset))

function* changedIn(section: object, prefix = ''): Generator<Setting> {
  for (const [name, value] of Object.entries(section)) {
    const key = prefix + name
    const isDefault = value === false ? OFF_BY_DEFAULT.test(key) : isDeepStrictEqual(value, DEFAULTS[key])
    if (SKIPPED.test(key) || isUnset(value) || isDefault) continue
    if (isObject(value) && !Array.isArray(value) && !AS_A_WHOLE.test(key)) yield* changedIn(value, `${key}.`)
    else yield [key, value]
  }
}

function* ofHosts({ Gateway }: KuboConfig): Generator<Setting> {
  for (const [host, spec] of Object.entries(Gateway.PublicGateways ?? {})) {
    const key = `Gateway.PublicGateways.${host}`
    if (spec === null || host.includes('*')) yield [key, spec]
    else {
      const { UseSubdomains: _taken, Paths, ...others } = spec
      if (!Paths.includes('/ipfs') || !Paths.includes('/ipns')) yield [`${key}.Paths`, Paths]
      for (const [name, value] of Object.entries(others))
        if (value !== null && value !== (name === 'DeserializedResponses')) yield [`${key}.${name}`, value]
    }
  }
}

/**
 * Lists the settings that are not taken over.
 *
 * @param next - the peer's new configuration
 * @returns one line of text per setting
 */
export function otherSettings(kubo: KuboConfig, next: ServiceConfig): string[] {
  const node = next.ipfsConnector as EmbeddedSection
  const taken: Readonly<Record<string, readonly unknown[]>> = {
    'Addresses.Swarm': node.listenMultiaddress,
    'Addresses.Announce': node.announceMultiaddress,
    'Addresses.AppendAnnounce': node.announceMultiaddress,
    'Addresses.Gateway': next.api.gateway?.httpListenMultiaddress ?? [],
    Bootstrap: ['auto', ...node.bootstrapMultiaddress],
    'Provide.Enabled': [node.announce !== 'none'],
    'Routing.Type': node.network === 'private' ? ['none'] : []
  }
  // Most empty lists are defaults, but this one turns off the routers that a public node would use.
  const losesOptOut = node.network === 'public' && isDeepStrictEqual(kubo.Routing.DelegatedRouters, [])
  const optOuts: Setting[] = losesOptOut ? [['Routing.DelegatedRouters', []]] : []
  return [...changedIn(kubo), ...optOuts, ...ofHosts(kubo)].flatMap(([key, value]) => {
    const left = [value].flat().filter((one) => !taken[key]?.includes(one))
    if (key in taken && left.length === 0) return []
    // Only paths, multiaddresses and short words are shown. Other strings may be tokens, or URLs with passwords.
    const isShown = left.every((one) => (typeof one === 'string' ? /^(?:\/|\w{1,12}$)/.test(one) : !isObject(one)))
    const advice = ADVICE.find(([pattern]) => pattern.test(key))?.[1]
    const shown =
      isShown && !/Token|Secret|Headers/.test(key) ? ` = ${JSON.stringify(Array.isArray(value) ? left : value)}` : ''
    return `${key}${shown}${advice === undefined ? '' : `: ${advice}`}`
  })
}
