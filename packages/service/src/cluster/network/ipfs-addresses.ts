/** The addresses of this node's IPFS node that other members get. */

import { isPrivateIp } from '@libp2p/utils'
import type { MachineAddress } from '@quorate/base'
import { type Advertised, tcpAddress } from '@quorate/config'
import { hostOf, isLoopbackAddress, offered, withoutPeerId } from '@quorate/wire/hosts'

/**
 * The addresses of an IPFS node for other machines: the advertised hosts with the TCP port of the node, and then its own addresses.
 *
 * @param reported - as the node reports them, each with its peer ID at the end
 * @param given - addresses that the operator has set for this node. They come first, and are never left out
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
  // A public address stays, because the public IPFS network uses it.
  const isUseful = (address: string): boolean =>
    first.length === 0 || (isExclusive ? isPrivateIp(hostOf(address)) !== true : !isLoopbackAddress(address))
  return [...new Set([...first, ...offered(own, machine).filter(isUseful)])]
}
