/**
 * Decides on which addresses a node listens, and which addresses it announces to other nodes. A node has three
 * networks: the cluster network, the wide-area pool and the network of its IPFS node. `--bind`, `--advertise` and the
 * choice between IPv4 and IPv6 apply to all three (docs/install/networks.md). This runs before any socket is opened.
 *
 * Other nodes cannot use an address that exists only on this machine, such as the address of a container bridge. A node
 * that has to choose one address by itself therefore refuses to start if the machine has several private addresses.
 */

import { isIP } from 'node:net'
import {
  errorMessage,
  isContainerBridge,
  isLinkLocalIp,
  isLoopbackIp,
  isPrivateIpv4,
  type MachineAddress,
  machineAddresses
} from '@quorate/base'
import type { RunDaemonOptions } from '../daemon-options.ts'
import { StartError } from '../errors.ts'
import type { ServiceConfig } from '../schema.ts'
import { type HostAndPort, parseHostAndPort } from './join-address.ts'

export interface BindOptions extends Pick<RunDaemonOptions, 'bind' | 'advertise' | 'needsOneAddress' | 'names'> {
  /** Replaces the configured port of the cluster network, unless `bind` includes a port. */
  readonly clusterPort?: number
  /** Replaces the configured port of the wide-area pool. With -1, the node does not listen for that pool. */
  readonly wideAreaPort?: number
  /**
   * Whether an environment variable or an additional configuration file sets the listen address of the IPFS node. The
   * wildcard address in `service.json` is not regarded as the operator's choice, because `init` writes it.
   */
  readonly isIpfsAddressSet?: boolean
}

type Machine = readonly MachineAddress[]
type Addresses = Pick<ServiceConfig['cluster'], 'listenMultiaddress' | 'announceMultiaddress'>

const isAny = (host: string): boolean => /^(?:0\.0\.0\.0|[0:]*::[0:]*)$/.test(host)
const hostOf = (address: string): string => address.split('/')[2] ?? ''
const portsOf = (addresses: readonly string[]): string[] => [
  ...new Set(addresses.map((one) => one.split('/')[4] ?? '0'))
]
const onPort = (addresses: readonly string[], port: number | undefined): readonly string[] =>
  port === undefined ? addresses : [...new Set(addresses.map((one) => one.replace(/\d+$/, String(port))))]

/** Builds the TCP multiaddress for an IP address or a host name. */
export const tcpAddress = (host: string, port: number | string): string =>
  `/${isIP(host) === 0 ? 'dns' : `ip${isIP(host)}`}/${host}/tcp/${port}`

/** Returns a multiaddress on `host` for each port that occurs in `listen`. */
const at = (host: string, listen: readonly string[]): string[] => portsOf(listen).map((port) => tcpAddress(host, port))

/**
 * Returns the configuration with the final listen and announce addresses of the three networks.
 *
 * @throws {StartError} if an address cannot be used, or if the node must choose among several private addresses
 */
export function chooseAddresses(
  config: ServiceConfig,
  options: BindOptions,
  machine: Machine = machineAddresses()
): ServiceConfig {
  const read = (option: 'bind' | 'advertise', parse: (text: string) => HostAndPort): HostAndPort | undefined => {
    const text = options[option]
    try {
      return text === undefined ? undefined : parse(text)
    } catch (error) {
      const name = options.names?.[option] ?? `--${option}`
      throw new StartError(`cannot use ${name} ${text}: ${errorMessage(error)}`, { cause: error })
    }
  }
  const { host: bind, port = options.clusterPort } = read('bind', (text) => toBind(text, machine)) ?? {}
  const advertise = read('advertise', toAdvertise)
  const { wideAreaPort } = options
  const ipfs = config.ipfsConnector
  const cluster = { ...config.cluster, listenMultiaddress: onPort(config.cluster.listenMultiaddress, port) }
  const wan = {
    ...cluster.wan,
    listenMultiaddress: wideAreaPort === -1 ? [] : onPort(cluster.wan.listenMultiaddress, wideAreaPort)
  }
  // Without `--advertise`, the hosts come from `announce_multiaddress`, which has that purpose in IPFS Cluster.
  const hosts = advertise === undefined ? announcedHosts(cluster) : [advertise.host]
  const wanHost = wan.advertise || advertise?.host
  const wanHosts = wan.announceMultiaddress.length > 0 || wanHost === undefined ? announcedHosts(wan) : [wanHost]
  const allHosts = [...new Set([...hosts, ...wanHosts])]

  const usesIpv6 = hasOnlyIpv6(machine) || cluster.listenMultiaddress.some((one) => /^\/ip6\/(?!::1\/)/.test(one))
  const listen = (configured: readonly string[], announced: readonly string[]): readonly string[] => {
    if (bind !== undefined) return at(bind, configured)
    return usesIpv6 || announced.some((host) => isIP(host) === 6) ? alsoOnIpv6(configured) : configured
  }
  const network = (configured: Addresses, announced: readonly string[], given: readonly string[]): Addresses => {
    const listenMultiaddress = listen(configured.listenMultiaddress, announced)
    if (given.length > 0 || !options.needsOneAddress) return { listenMultiaddress, announceMultiaddress: given }
    const only = listenMultiaddress.some((one) => hostOf(one) === '0.0.0.0') ? onlyPrivateAddress(machine) : undefined
    return { listenMultiaddress, announceMultiaddress: only === undefined ? [] : at(only, listenMultiaddress) }
  }
  const forMembers =
    advertise === undefined
      ? cluster.announceMultiaddress
      : advertise.port === undefined
        ? at(advertise.host, cluster.listenMultiaddress)
        : [tcpAddress(advertise.host, advertise.port)]
  const forDatacenters =
    wan.announceMultiaddress.length > 0
      ? wan.announceMultiaddress
      : wanHosts.flatMap((host) => at(host, wan.listenMultiaddress))

  const chosen: ServiceConfig = {
    ...config,
    warnings: [
      ...config.warnings,
      ...(forMembers.length > 0 ? [] : doubts(listen(cluster.listenMultiaddress, hosts), machine))
    ],
    cluster: {
      ...cluster,
      ...network(cluster, hosts, forMembers),
      wan: { ...wan, ...network(wan, wanHosts, forDatacenters) }
    }
  }
  if (ipfs.kind !== 'embedded') {
    // The hosts of this machine do not apply to a Kubo that runs on another machine or in another container.
    const isHere = /^\/(?:unix\/|ip4\/127\.|ip6\/::1\/|dns[46]?\/localhost\/)/.test(ipfs.nodeMultiaddress)
    return { ...chosen, advertised: { hosts: isHere ? allHosts : [], isExclusive: false } }
  }
  const isDefault =
    options.isIpfsAddressSet !== true && /^\/ip4\/0\.0\.0\.0\/tcp\/\d+$/.test(ipfs.listenMultiaddress.join())
  // If the operator has listed a host in the IPFS node's `announce_multiaddress`, the port given there applies. That
  // host is not announced a second time with the local port.
  const further = allHosts.filter((host) => !announcedHosts(ipfs).includes(host))
  const hasIpv6 = outward(machine).some(({ address }) => isIP(address) === 6)
  const addsIpv6 = ipfs.listenIpv6 && ipfs.network === 'public' && hasIpv6 && bind === undefined
  return {
    ...chosen,
    advertised: { hosts: further, isExclusive: advertise !== undefined },
    ipfsConnector: {
      ...ipfs,
      listenMultiaddress: isDefault
        ? listen(addsIpv6 ? alsoOnIpv6(ipfs.listenMultiaddress) : ipfs.listenMultiaddress, [
            ...allHosts,
            ...announcedHosts(ipfs)
          ])
        : ipfs.listenMultiaddress
    }
  }
}

/**
 * Applies `--client-addr`: the HTTP APIs and the DNS server listen on the addresses in `text`, with their configured
 * ports.
 *
 * @throws {RangeError} if an entry of `text` is not an IP address
 */
export function listenForClients(api: ServiceConfig['api'], text: string | undefined): ServiceConfig['api'] {
  return text === undefined ? api : apisOnHosts(api, clientHosts(text))
}

/** Returns each address once for each of `hosts`, with its own host replaced. Unix sockets stay as they are. */
export function onHosts(addresses: readonly string[], hosts: readonly string[]): readonly string[] {
  const moveOne = (address: string): string[] =>
    address.startsWith('/unix/')
      ? [address]
      : hosts.map((host) => address.replace(/^\/[^/]+\/[^/]+/, `/ip${isIP(host)}/${host}`))
  return [...new Set(addresses.flatMap(moveOne))]
}

/** Makes all APIs and the DNS server listen on `hosts`, with their configured ports. */
export function apisOnHosts(api: ServiceConfig['api'], hosts: readonly string[]): ServiceConfig['api'] {
  const moveHttp = <T extends { readonly httpListenMultiaddress: readonly string[] }>(section: T | undefined) =>
    section && { ...section, httpListenMultiaddress: onHosts(section.httpListenMultiaddress, hosts) }
  const moveOther = <T extends { readonly listenMultiaddress: readonly string[] }>(section: T | undefined) =>
    section && { ...section, listenMultiaddress: onHosts(section.listenMultiaddress, hosts) }
  return {
    restapi: moveHttp(api.restapi),
    pinsvcapi: moveHttp(api.pinsvcapi),
    gateway: moveHttp(api.gateway),
    consul: moveHttp(api.consul),
    ipfsproxy: moveOther(api.ipfsproxy),
    dns: moveOther(api.dns)
  }
}

/**
 * Parses the value of `--client-addr`: IP addresses that are separated by spaces or commas.
 *
 * @throws {RangeError} if an entry is not an IP address, or includes a port
 */
export function clientHosts(text: string): string[] {
  const hosts = text
    .trim()
    .split(/[\s,]+/)
    .map((word) => {
      const { host, port } = parseHostAndPort(word)
      if (isIP(host) === 0) throw new RangeError(`it must be an IP address, which ${word} is not`)
      if (port !== undefined)
        throw new RangeError('it takes no port, because it moves all APIs. Set one with -http-port or -dns-port')
      return host
    })
  // A wildcard address covers all other addresses of its family. Those are dropped, because they could not be bound to
  // the same port as the wildcard.
  return [...new Set(hosts)].filter(
    (host) => isAny(host) || !hosts.some((other) => isAny(other) && isIP(other) === isIP(host))
  )
}

const announcedHosts = ({ announceMultiaddress }: Pick<Addresses, 'announceMultiaddress'>): string[] => [
  ...new Set(announceMultiaddress.filter((one) => /^\/(?:ip[46]|dns[46]?)\//.test(one)).map(hostOf))
]

/** Adds a listener on `::` for each listener on `0.0.0.0`, unless the list already contains an IPv6 address. */
function alsoOnIpv6(listen: readonly string[]): readonly string[] {
  if (listen.some((address) => address.startsWith('/ip6/'))) return listen
  const wildcards = listen.filter((address) => hostOf(address) === '0.0.0.0')
  return [...listen, ...at('::', wildcards)]
}

/** The addresses at which another machine could reach this one. */
const outward = (machine: Machine): Machine =>
  machine.filter(({ name, address }) => !isLoopbackIp(address) && !isLinkLocalIp(address) && !isContainerBridge(name))

function hasOnlyIpv6(machine: Machine): boolean {
  const addresses = outward(machine)
  return addresses.length > 0 && addresses.every(({ address }) => address.includes(':'))
}

/**
 * Parses the value of `--advertise`.
 *
 * @throws {RangeError} if the address is invalid, or is a wildcard, to which other nodes cannot connect
 */
export function toAdvertise(text: string): HostAndPort {
  const address = parseHostAndPort(text)
  if (isAny(address.host)) throw new RangeError('no node can connect to it')
  return address
}

function toBind(text: string, machine: Machine): HostAndPort {
  // Interface names are tried first, because a name such as `eth0:1` looks like a host with a port.
  const { host, port } = machine.some(({ name }) => name === text)
    ? { host: text, port: undefined }
    : parseHostAndPort(text, 'an IP address nor a network interface')
  return { host: hostToBind(host, machine), port }
}

function hostToBind(bind: string, machine: Machine): string {
  if (isAny(bind)) return isIP(bind) === 4 ? bind : '::'
  // Linux accepts connections on all addresses in 127.0.0.0/8.
  if (isLoopbackIp(bind)) return bind
  // The URL parser writes an IPv6 address in the short form that the system uses.
  const wanted = URL.parse(`http://[${bind}]`)?.hostname.slice(1, -1) ?? bind
  const found = machine.filter(
    ({ name, address }) => (name === bind || address === wanted) && !(isIP(address) === 6 && isLinkLocalIp(address))
  )
  const chosen = found.find(({ address }) => isIP(address) === 4) ?? found[0]
  if (chosen !== undefined) return chosen.address
  const usable = machine.filter(({ address }) => !(isIP(address) === 6 && isLinkLocalIp(address)))
  throw new RangeError(`this machine has only ${places(usable)}`)
}

/**
 * Returns a warning if the node would announce several private addresses. DNS and Consul's API show only one of them,
 * which may be the wrong one.
 */
function doubts(listen: readonly string[], machine: Machine): string[] {
  const found = outward(machine).filter(({ address }) => isPrivateIpv4(address))
  if (found.length < 2 || !listen.some((address) => hostOf(address) === '0.0.0.0')) return []
  return [
    `this machine has several private addresses, and offers all of them: ${places(found)}. If \`quorate-ctl members\` shows the wrong one, choose it with --advertise`
  ]
}

const places = (addresses: Machine): string => addresses.map(({ name, address }) => `${name}=${address}`).join(' ')

/**
 * Returns the single private IPv4 address of the machine.
 *
 * @returns undefined if the machine has no private address, or if its only one belongs to a container bridge
 * @throws {StartError} if the machine has several private addresses
 */
function onlyPrivateAddress(machine: Machine): string | undefined {
  const found = machine.filter(({ address }) => isPrivateIpv4(address))
  const best = outward(found)[0]
  if (found.length < 2) return best?.address
  const { address } = best ?? outward(machine)[0] ?? found[0]!
  throw new StartError(
    `Multiple private IPv4 addresses found: ${places(found)}. Choose the one that the other nodes can reach, with --bind ${address} ` +
      `to listen only there, or --advertise ${address} to listen on all`
  )
}
