/** Chooses the address by which `members`, DNS and Consul's API name each node. Every node gets the same result. Called by `pool.ts`. */

import { isPrivateIp } from '@libp2p/utils'
import { hostOf, isLoopbackAddress } from '@quorate/wire/hosts'

/**
 * A node lists its best address first (`wire/src/hosts/own-addresses.ts`). Nodes up to release 0.2.0 list loopback too, and keep no order.
 *
 * @returns the addresses without loopback, unless there are no others
 */
export function inOrder(addresses: readonly string[]): readonly string[] {
  const others = addresses.filter((address) => !isLoopbackAddress(address))
  if (others.length === 0 || others.length === addresses.length) return addresses
  const isPrivate = (address: string): number => Number(isPrivateIp(hostOf(address)) === true)
  return others.sort((a, b) => isPrivate(b) - isPrivate(a))
}

/**
 * Puts the best address of each member first. An IP address that several members have comes last, because it does not lead to one of them: all machines
 * of Vagrant have 10.0.2.15, for example. A member that has left does not count, because another machine may have its address.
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
    addresses: inOrder(member.addresses).toSorted((a, b) => shared(a) - shared(b))
  }))
}

/** The best of the addresses of a node, as `172.20.20.10:9096`. */
export function hostAndPort(addresses: readonly string[]): string {
  const [, protocol, host, , port] = inOrder(addresses)[0]?.split('/') ?? []
  if (host === undefined || port === undefined) return ''
  return protocol === 'ip6' ? `[${host}]:${port}` : `${host}:${port}`
}
