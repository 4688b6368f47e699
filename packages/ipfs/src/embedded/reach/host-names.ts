/** Decides whether strangers can use a DNS name of this node. Used by `public-addresses.ts`. */

import { lookup, Resolver } from 'node:dns/promises'
import { isLocalName } from '@quorate/base'
import { type AddressGuard, isPublicIp } from '../transport/address-guard.ts'

const DNS_TIMEOUT_MS = 2000

/** `listed`: in the allowed networks. */
export type Scope = 'public' | 'listed' | 'private'

/** Returns the IP addresses of a name, or none. */
export type Resolve = (name: string) => Promise<readonly string[]>

/** Undefined if the name cannot be resolved at present. */
export async function scopeOfName(name: string, guard: AddressGuard, resolve: Resolve): Promise<Scope | undefined> {
  const ips = await resolve(name)
  if (!isLocalName(name) && ips.some(isPublicIp)) return 'public'
  if (ips.some((ip) => guard.isListed(ip))) return 'listed'
  return ips.length > 0 || isLocalName(name) ? 'private' : undefined
}

/** Also asks the DNS server, because `/etc/hosts` often gives the machine's own public name a local address. */
export const resolveName: Resolve = async (name) => {
  const known = (await lookup(name, { all: true }).catch(() => [])).map(({ address }) => address)
  if (known.length === 0 || known.some(isPublicIp) || isLocalName(name)) return known
  const resolver = new Resolver({ timeout: DNS_TIMEOUT_MS, tries: 1 })
  const answers = await Promise.allSettled([resolver.resolve4(name), resolver.resolve6(name)])
  return [...known, ...answers.flatMap((answer) => (answer.status === 'fulfilled' ? answer.value : []))]
}
