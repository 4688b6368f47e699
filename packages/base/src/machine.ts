/** Lists the IP addresses of this machine, and classifies addresses and host names without using the network. */

import { readFileSync } from 'node:fs'
import { networkInterfaces } from 'node:os'
import { orUndefined } from './thrown.ts'

export interface MachineAddress {
  /** The name of the network interface. */
  readonly name: string
  readonly address: string
  /** The prefix length of the address's network, such as 24. */
  readonly bits?: number
  /** Whether the default route uses this interface. This is detected only on Linux. */
  readonly isDefault?: boolean
}

export function machineAddresses(): readonly MachineAddress[] {
  const routed = defaultInterfaces()
  return Object.entries(networkInterfaces()).flatMap(([name, infos = []]) =>
    infos.map(({ address, cidr }) => ({
      name,
      address,
      bits: Number(cidr?.split('/')[1] ?? 0),
      isDefault: routed.has(name)
    }))
  )
}

function defaultInterfaces(): ReadonlySet<string> {
  const find = (file: string, pattern: RegExp): string[] =>
    Array.from(orUndefined(() => readFileSync(file, 'latin1'))?.matchAll(pattern) ?? [], ([, name = '']) => name)
  return new Set([
    ...find('/proc/net/route', /^(\S+)\t0{8}\t(?:\S+\t){5}0{8}\t/gm),
    ...find('/proc/net/ipv6_route', /^0{32} 00 .* (\S+)$/gm)
  ])
}

/**
 * Whether an interface name belongs to the bridge of a container engine or hypervisor. Such a bridge has the same
 * address on every machine.
 */
export const isContainerBridge = (name: string): boolean =>
  /^(?:(?:docker|podman|cni|cni-podman|virbr|lx[cd]br|incusbr)\d+|docker_gwbridge|br-[0-9a-f]{12})$/.test(name)

export const isLoopbackIp = (ip: string): boolean => /^127(?:\.\d+){3}$/.test(ip) || ip === '::1'

export const isLinkLocalIp = (ip: string): boolean => /^(?:169\.254\.|fe[89ab].:)/i.test(ip)

/** Whether an IPv4 address is in a private range (RFC 1918) or in the range for carrier-grade NAT (RFC 6598). */
export const isPrivateIpv4 = (ip: string): boolean =>
  /^(?:10\.\d+|172\.(?:1[6-9]|2\d|3[01])|192\.168|100\.(?:6[4-9]|[7-9]\d|1[01]\d|12[0-7]))\.\d+\.\d+$/.test(ip)

/**
 * Matches a host name without dots, and a name whose suffix is reserved for local use or is common in local networks
 * and absent from public DNS.
 */
const LOCAL_NAME = /^[^.:]*$|\.(?:local|localhost|localdomain|internal|intranet|private|corp|home|lan|arpa|svc|consul)$/

/**
 * Whether a host name looks like a local name that public DNS cannot resolve. No lookup is made. Returns false for an
 * IP address.
 */
export const isLocalName = (host: string): boolean => LOCAL_NAME.test(host.toLowerCase().replace(/\.$/, ''))
