/**
 * Validates the addresses of other peers that an operator writes in the peerstore file, `init --peers` or
 * `daemon --bootstrap`. Each must be a multiaddress that ends in `/p2p/<peer ID>`, or a `/dnsaddr/` address that
 * resolves to such multiaddresses.
 */

import { peerIdFromString } from '@libp2p/peer-id'
import { multiaddr } from '@multiformats/multiaddr'
import { errorMessage, orUndefined } from '@quorate/base'

/** Returns the peer ID at the end of a multiaddress, or undefined if the address does not end in a valid peer ID. */
export function peerIdOf(address: string): string | undefined {
  const { name, value } = orUndefined(() => multiaddr(address).getComponents().at(-1)) ?? {}
  return name === 'p2p' && value !== undefined ? orUndefined(() => peerIdFromString(value).toString()) : undefined
}

/** Returns the reason why a text cannot be the address of a peer, or undefined if it is valid. */
export function peerAddressFault(address: string): string | undefined {
  if (!address.startsWith('/')) return 'an address begins with a slash'
  if (/[\s,]/.test(address)) return 'it contains a space or a comma'
  try {
    const components = multiaddr(address).getComponents()
    // A dnsaddr needs no ID, because each address that it resolves to has one.
    const id = components.findLast(({ name }) => name === 'p2p')
    if (id === undefined) return components[0]?.name === 'dnsaddr' ? undefined : 'it does not end in /p2p/<peer ID>'
    if (components.at(-1) !== id) return 'something follows its /p2p/<peer ID>'
    if (components.length === 1) return 'it has a peer ID but no network address'
    return peerIdOf(address) === undefined ? `${JSON.stringify(id.value)} is not a peer ID` : undefined
  } catch (error) {
    return errorMessage(error)
  }
}
