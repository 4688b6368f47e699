/** Groups IP addresses that one operator is likely to have together. */

import { isIPv4 } from 'node:net'

/** The first 24 bits of an IPv4 address, or the first 48 bits of an IPv6 address, as a key. */
export function networkOf(ip: string): string {
  if (isIPv4(ip)) return ip.slice(0, ip.lastIndexOf('.'))
  return [...ip.split('::')[0]!.split(':'), '0', '0'].slice(0, 3).join(':')
}
