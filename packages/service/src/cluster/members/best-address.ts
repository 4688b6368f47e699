/**
 * Chooses the address that `members`, DNS and Consul's API show for each node. All nodes arrive at the same choice.
 * A node lists the address that it prefers first (`wire/src/hosts/own-addresses.ts`). Called by `pool.ts`.
 */

import { hostOf } from '@quorate/wire/hosts'

/**
 * Puts the best address of each member first. An IP address that several members share comes last, because it does not
 * identify any one of them. For example, all Vagrant machines have 10.0.2.15. Members that have left are ignored in
 * this comparison, because another machine may have taken over their address.
 */
export function withBestAddressFirst<Member extends { readonly addresses: readonly string[]; readonly status: string }>(
  members: readonly Member[]
): Member[] {
  const memberCounts = new Map<string, number>()
  for (const { addresses, status } of members) {
    if (status === 'left') continue
    for (const host of new Set(addresses.map(hostOf))) memberCounts.set(host, (memberCounts.get(host) ?? 0) + 1)
  }
  const shared = (address: string): number => Math.max(1, memberCounts.get(hostOf(address)) ?? 0)
  return members.map((member) => ({
    ...member,
    addresses: member.addresses.toSorted((a, b) => shared(a) - shared(b))
  }))
}

/** Returns the best address of a node in the form `172.20.20.10:9096`. */
export function hostAndPort(addresses: readonly string[]): string {
  const [, protocol, host, , port] = addresses[0]?.split('/') ?? []
  if (host === undefined || port === undefined) return ''
  return protocol === 'ip6' ? `[${host}]:${port}` : `${host}:${port}`
}
