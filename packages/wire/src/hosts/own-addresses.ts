/**
 * Decides which of its own addresses a libp2p host announces, and in which order. Used by the cluster network and by
 * the embedded IPFS node.
 */

import { BlockList } from 'node:net'
import { isPrivateIp } from '@libp2p/utils'
import type { Multiaddr } from '@multiformats/multiaddr'
import { isContainerBridge, isLoopbackIp, type MachineAddress, machineAddresses } from '@quorate/base'

export const withoutPeerId = (address: Multiaddr | string): string => address.toString().replace(/\/p2p\/[^/]+$/, '')

/**
 * Returns a filter that removes the `hidden` addresses from a list.
 *
 * @param hidden - exact addresses, or masks such as `/ip4/10.0.0.0/ipcidr/8`
 */
export function without(hidden: readonly string[]): (addresses: Multiaddr[]) => Multiaddr[] {
  const exact = new Set(hidden.map(withoutPeerId))
  const masks = new BlockList()
  for (const text of exact) {
    const [, family, host = '', next, bits] = text.split('/')
    if (next === 'ipcidr' && family === 'ip4') masks.addSubnet(host, Math.min(32, Number(bits)), 'ipv4')
    if (next === 'ipcidr' && family === 'ip6') masks.addSubnet(host, Number(bits), 'ipv6')
  }
  return (addresses) =>
    addresses.filter((address) => {
      const text = withoutPeerId(address)
      const [, family, host = ''] = text.split('/')
      return !exact.has(text) && !masks.check(host, family === 'ip6' ? 'ipv6' : 'ipv4')
    })
}

export const hostOf = (address: Multiaddr | string): string => address.toString().split('/')[2] ?? ''

export const isLoopbackAddress = (address: Multiaddr | string): boolean => isLoopbackIp(hostOf(address))

/**
 * Returns the addresses to announce to other machines, best first. IPv4 comes before IPv6, then private before public
 * addresses, then the interface of the default route before other interfaces. Container bridges come last. Loopback
 * addresses are omitted unless there is no other address.
 */
export function offered<Address extends Multiaddr | string>(
  addresses: readonly Address[],
  machine?: readonly MachineAddress[]
): Address[] {
  const others = addresses.filter((address) => !isLoopbackAddress(address))
  if (others.length < 2) return others.length === 0 ? [...addresses] : others
  const interfaces = new Map((machine ?? machineAddresses()).map((one) => [one.address, one]))
  const rank = (address: Address): number => {
    const { name = '', isDefault = false } = interfaces.get(hostOf(address)) ?? {}
    if (isContainerBridge(name)) return 8
    const isIpv6 = address.toString().startsWith('/ip6/')
    return (isIpv6 ? 4 : 0) + (isPrivateIp(hostOf(address)) === true ? 0 : 2) + (isDefault ? 0 : 1)
  }
  return others.sort((a, b) => rank(a) - rank(b))
}
