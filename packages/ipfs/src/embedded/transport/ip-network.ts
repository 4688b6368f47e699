/** Groups IP addresses into networks whose addresses probably belong to the same operator. */

import { isIPv4 } from 'node:net'

/**
 * Returns a key that identifies the network of an IP address: the first 24 bits of an IPv4 address, or the first 48
 * bits of an IPv6 address.
 */
export function networkOf(ip: string): string {
  if (isIPv4(ip)) return ip.slice(0, ip.lastIndexOf('.'))
  return [...ip.split('::')[0]!.split(':'), '0', '0'].slice(0, 3).join(':')
}
