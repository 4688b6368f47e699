/** Chooses the addresses of this node's IPFS node that are sent to the other members. */

import { isPrivateIp } from '@libp2p/utils'
import type { MachineAddress } from '@quorate/base'
import { type Advertised, tcpAddress } from '@quorate/config'
import { hostOf, isLoopbackAddress, offered, withoutPeerId } from '@quorate/wire/hosts'

/**
 * Returns the addresses at which other machines should dial an IPFS node. The advertised hosts, combined with the
 * node's TCP port, come before the addresses that the node reports itself.
 *
 * @param reported - the addresses that the node reports, each ending in its peer ID
 * @param given - the addresses that the operator has configured for this node. They come first of all, and are never
 *   left out
 */
export function offeredForIpfs(
  reported: readonly string[],
  { hosts, isExclusive }: Advertised,
  given: readonly string[] = [],
  machine?: readonly MachineAddress[]
): string[] {
  const isGiven = (address: string): boolean => given.map(withoutPeerId).includes(withoutPeerId(address))
  const own = reported.filter((address) => !isGiven(address))
  const [, port, peer] = own.map((one) => /\/tcp\/(\d+)(\/p2p\/[^/]+)$/.exec(one)).find((found) => found !== null) ?? []
  const advertised = port === undefined ? [] : hosts.map((host) => tcpAddress(host, port) + peer)
  const first = [...reported.filter(isGiven), ...advertised]
  // A public address is always kept, because the public IPFS network uses it.
  const isUseful = (address: string): boolean =>
    first.length === 0 || (isExclusive ? isPrivateIp(hostOf(address)) !== true : !isLoopbackAddress(address))
  return [...new Set([...first, ...offered(own, machine).filter(isUseful)])]
}
