/** Filters the addresses that a stranger has named, before Kubo connects to them. */

import { multiaddr } from '@multiformats/multiaddr'
import { orUndefined } from '@quorate/base'
import { AddressGuard } from '../embedded/transport/address-guard.ts'
import type { MultiaddrString } from '../types.ts'

const guard = new AddressGuard([])

/** Keeps those whose hosts are all public IP addresses. Names are left out, because Kubo would resolve them after the check. */
export function publicOrigins(origins: readonly MultiaddrString[]): MultiaddrString[] {
  return origins.filter((origin) => {
    const parts = orUndefined(() => multiaddr(origin).getComponents()) ?? []
    const hosts = parts.filter(({ name }) => /^(?:ip|dns|unix)/.test(name))
    const isPublic = ({ name, value = '' }: (typeof parts)[number]): boolean =>
      /^ip[46]$/.test(name) && guard.allows(value, 'stranger')
    return hosts.length > 0 && hosts[0] === parts[0] && hosts.every(isPublic)
  })
}
