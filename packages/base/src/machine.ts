/** The IP addresses of this machine, and what can be told about them without sending a packet. */

import { readFileSync } from 'node:fs'
import { networkInterfaces } from 'node:os'

export interface MachineAddress {
  /** The name of the network interface. */
  readonly name: string
  readonly address: string
  /** The length of the prefix of its network. */
  readonly bits?: number
  /** Whether the default route uses the interface. It is known only on Linux. */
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
  const find = (file: string, pattern: RegExp): string[] => {
    try {
      return [...readFileSync(file, 'latin1').matchAll(pattern)].map(([, name = '']) => name)
    } catch {
      return []
    }
  }
  return new Set([
    ...find('/proc/net/route', /^(\S+)\t0{8}\t(?:\S+\t){5}0{8}\t/gm),
    ...find('/proc/net/ipv6_route', /^0{32} 00 .* (\S+)$/gm)
  ])
}

/** The names that container engines and hypervisors give to their bridges. Every such machine has the same address on them. */
export const isContainerBridge = (name: string): boolean =>
  /^(?:(?:docker|podman|cni|cni-podman|virbr|lx[cd]br|incusbr)\d+|docker_gwbridge|br-[0-9a-f]{12})$/.test(name)

export const isLoopbackIp = (ip: string): boolean => /^127(?:\.\d+){3}$/.test(ip) || ip === '::1'

export const isLinkLocalIp = (ip: string): boolean => /^(?:169\.254\.|fe[89ab].:)/i.test(ip)

/** RFC 1918, and RFC 6598 for carrier-grade NAT. */
export const isPrivateIpv4 = (ip: string): boolean =>
  /^(?:10\.\d+|172\.(?:1[6-9]|2\d|3[01])|192\.168|100\.(?:6[4-9]|[7-9]\d|1[01]\d|12[0-7]))\.\d+\.\d+$/.test(ip)

/** One label, or an ending that is reserved for local use, or common in local networks without being in the DNS of the internet. */
const LOCAL_NAME = /^[^.:]*$|\.(?:local|localhost|localdomain|internal|intranet|private|corp|home|lan|arpa|svc|consul)$/

/** Whether a host is a name that the internet cannot resolve, by its form alone. False for an IP address. */
export const isLocalName = (host: string): boolean => LOCAL_NAME.test(host.toLowerCase().replace(/\.$/, ''))
