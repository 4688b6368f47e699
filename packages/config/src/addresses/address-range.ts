/** Parses ranges of IP addresses, such as the entries of `trusted_proxies` and the networks in address templates. */

import { isIP } from 'node:net'

interface AddressRange {
  readonly address: string
  readonly bits: number
  readonly family: 'ipv4' | 'ipv6'
}

/**
 * Parses an IP address or a CIDR range, such as `10.0.0.1`, `10.0.0.0/8` or `fd00::/64`. Returns undefined for any
 * other text.
 */
export function parseRange(text: string): AddressRange | undefined {
  const [, address = '', length] = /^([^/%]+)(?:\/(\d{1,3}))?$/.exec(text) ?? []
  const version = isIP(address)
  const maxBits = version === 4 ? 32 : 128
  const bits = length === undefined ? maxBits : Number(length)
  return version === 0 || bits > maxBits ? undefined : { address, bits, family: version === 4 ? 'ipv4' : 'ipv6' }
}
