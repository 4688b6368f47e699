/** The part of a libp2p host that this package uses. Peers are identified by their peer ID as a string. */

import type { Libp2p } from '@libp2p/interface'
import { type Multiaddr, multiaddr } from '@multiformats/multiaddr'

/**
 * A libp2p host that the application has already started. It needs a stream muxer, and a peer store or peer routing to
 * look up addresses.
 */
export type Libp2pHost = Pick<
  Libp2p,
  'peerId' | 'dialProtocol' | 'handle' | 'unhandle' | 'addEventListener' | 'removeEventListener'
> &
  Partial<Pick<Libp2p, 'getConnections'>>

/** A logger for messages to the operator. */
export interface WireLogger {
  debug(message: string): void
  warn(message: string): void
}

/**
 * Returns a multiaddr that contains only a peer ID. To dial it, libp2p reuses an open connection or looks up the peer's
 * address.
 *
 * @throws {Error} when `peer` is not a peer ID
 */
export const peerAddress = (peer: string): Multiaddr => multiaddr(`/p2p/${peer}`)

/** Returns the last peer ID in a multiaddr, or undefined if it contains none. */
export function peerOfAddress(address: Multiaddr): string | undefined {
  return address.getComponents().findLast((component) => component.name === 'p2p')?.value
}
