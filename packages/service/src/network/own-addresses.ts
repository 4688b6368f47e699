/** Decides which of its addresses a libp2p host tells to others. Used by `host.ts`, and by the hosts of the embedded IPFS node and of the HTTP API. */

import { BlockList } from 'node:net'
import type { Multiaddr } from '@multiformats/multiaddr'

interface AddressManager {
  getAddressesWithMetadata(): { readonly type: string; readonly verified: boolean }[]
}

/**
 * A service of libp2p that makes a host announce all addresses on which it listens. libp2p leaves out the public ones until other nodes have confirmed
 * them by AutoNAT, which these hosts do not run. A rented server would then announce only 127.0.0.1.
 */
export function announceListenAddresses({ addressManager }: { readonly addressManager: AddressManager }): void {
  const known = addressManager.getAddressesWithMetadata.bind(addressManager)
  addressManager.getAddressesWithMetadata = () =>
    known().map((address) => (address.type === 'transport' ? { ...address, verified: true } : address))
}

export const withoutPeerId = (address: Multiaddr | string): string => address.toString().replace(/\/p2p\/[^/]+$/, '')

/**
 * Returns a filter that removes addresses from a list.
 *
 * @param hidden - exact addresses, or masks such as `/ip4/10.0.0.0/ipcidr/8`
 */
export function without(hidden: readonly string[]): (addresses: Multiaddr[]) => Multiaddr[] {
  const exact = new Set(hidden.map(withoutPeerId))
  const masks = new BlockList()
  for (const text of exact) {
    const [, family, host = '', next, bits] = text.split('/')
    if (next === 'ipcidr' && family === 'ip4') masks.addSubnet(host, Math.min(32, Number(bits)), 'ipv4')
    if (next === 'ipcidr' && family === 'ip6') masks.addSubnet(host, Number(bits), 'ipv6')
  }
  return (addresses) =>
    addresses.filter((address) => {
      const text = withoutPeerId(address)
      const [, family, host = ''] = text.split('/')
      return !exact.has(text) && !masks.check(host, family === 'ip6' ? 'ipv6' : 'ipv4')
    })
}
