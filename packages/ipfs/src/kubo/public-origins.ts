/**
 * Filters origin addresses that came from an untrusted party before Kubo connects to them, so that Kubo cannot be
 * directed into a private network.
 */

import { multiaddr } from '@multiformats/multiaddr'
import { orUndefined } from '@quorate/base'
import { AddressGuard } from '../embedded/transport/address-guard.ts'
import type { MultiaddrString } from '../types.ts'

const guard = new AddressGuard([])

/**
 * Returns the origins in which every host is a public IP address. Origins with DNS names are dropped, because Kubo
 * would resolve a name only after this check.
 */
export function publicOrigins(origins: readonly MultiaddrString[]): MultiaddrString[] {
  return origins.filter((origin) => {
    const parts = orUndefined(() => multiaddr(origin).getComponents()) ?? []
    const hosts = parts.filter(({ name }) => /^(?:ip|dns|unix)/.test(name))
    const isPublic = ({ name, value = '' }: (typeof parts)[number]): boolean =>
      /^ip[46]$/.test(name) && guard.allows(value, 'stranger')
    return hosts.length > 0 && hosts[0] === parts[0] && hosts.every(isPublic)
  })
}
