/** Decides whether other nodes on the internet can use a DNS name of this node. Used by `public-addresses.ts`. */

import { lookup, Resolver } from 'node:dns/promises'
import { isLocalName } from '@quorate/base'
import { type AddressGuard, isPublicIp } from '../transport/address-guard.ts'

const DNS_TIMEOUT_MS = 2000

/**
 * From where an address is reachable. `public`: from the internet. `listed`: from a private range that the operator has
 * listed in `allowed_networks`. `private`: only from some other private network.
 */
export type Scope = 'public' | 'listed' | 'private'

/** Resolves a name to its IP addresses. The list is empty if the name cannot be resolved. */
export type Resolve = (name: string) => Promise<readonly string[]>

/** Returns the scope of a DNS name, or undefined if the name cannot be resolved at present. */
export async function scopeOfName(name: string, guard: AddressGuard, resolve: Resolve): Promise<Scope | undefined> {
  const ips = await resolve(name)
  if (!isLocalName(name) && ips.some(isPublicIp)) return 'public'
  if (ips.some((ip) => guard.isListed(ip))) return 'listed'
  return ips.length > 0 || isLocalName(name) ? 'private' : undefined
}

/**
 * Resolves a name with the system resolver. If that returns only private addresses, the DNS server is asked directly as
 * well, because `/etc/hosts` often maps the machine's own public name to a local address.
 */
export const resolveName: Resolve = async (name) => {
  const known = (await lookup(name, { all: true }).catch(() => [])).map(({ address }) => address)
  if (known.length === 0 || known.some(isPublicIp) || isLocalName(name)) return known
  const resolver = new Resolver({ timeout: DNS_TIMEOUT_MS, tries: 1 })
  const answers = await Promise.allSettled([resolver.resolve4(name), resolver.resolve6(name)])
  return [...known, ...answers.flatMap((answer) => (answer.status === 'fulfilled' ? answer.value : []))]
}
