/** Reads from an address whose node it names, and which operator probably has it. */

import { isIPv4 } from 'node:net'
import type { Multiaddr } from '@multiformats/multiaddr'

/** Returns the last peer ID in an address, or undefined if the address has none. */
export function peerOf(address: Multiaddr): string | undefined {
  return address.getComponents().findLast((component) => component.name === 'p2p')?.value
}

/**
 * Returns a key that identifies the network of an IP address: the first 24 bits of an IPv4 address, or the first 48
 * bits of an IPv6 address.
 */
export function networkOf(ip: string): string {
  if (isIPv4(ip)) return ip.slice(0, ip.lastIndexOf('.'))
  return [...ip.split('::')[0]!.split(':'), '0', '0'].slice(0, 3).join(':')
}
