/** What an embedded node reports about its presence on the public IPFS network. */

import type { MultiaddrString } from '../types.ts'

/** Statistics about the blocks that an IPFS node has announced in the DHT of the public network. */
export interface AnnounceStatus {
  /** Number of block announcements since the start. A block is counted again each time it is announced. */
  readonly announced: number
  /** Number of blocks whose announcement no DHT peer accepted. */
  readonly failed: number
  /**
   * Progress of the current sweep, from 0 to 1. A sweep goes through the DHT's key space and announces the node's
   * blocks.
   */
  readonly sweepProgress: number
  /** Duration of the last complete sweep, or 0 if no sweep has completed yet. */
  readonly lastSweepMs: number
  /**
   * The fraction of its own provider records that the node found in the DHT at its last check, from 0 to 1. Undefined
   * before the first check.
   */
  readonly foundRatio?: number
}

/**
 * Whether the public network can find and reach the content of a node.
 *
 * - `reached`: the node announces a public address, and an unknown node has connected from the internet.
 * - `announced`: the node announces a public address, but no unknown node has connected yet.
 * - `closed`: other nodes have tried to connect and failed.
 * - `refusing`: the node has recently refused an unknown node because of its connection limits.
 * - `local`: the node only announces addresses in the allowed networks.
 * - `silent`: the configuration turns announcing off.
 * - `no-address`: the node has no address to announce.
 * - `no-dht`: the node knows no peer of the DHT.
 */
export type PublicReachState =
  | 'reached'
  | 'announced'
  | 'closed'
  | 'refusing'
  | 'local'
  | 'silent'
  | 'no-address'
  | 'no-dht'

/** Whether the provider records of a node have reached the DHT, as far as the node can observe. */
export interface AnnounceHealth {
  /**
   * `confirmed` means that DHT servers store the records, or that there is nothing to announce. `pending` means that
   * this is not known yet.
   */
  readonly state: 'confirmed' | 'pending' | 'failing'
  /** A short explanation of the state. Empty if the state is `confirmed`. */
  readonly detail: string
}

/** What a node on the public network knows about its own reachability and its connections to that network. */
export interface PublicStatus {
  readonly state: PublicReachState
  /** The addresses that the node announces, without its peer ID. */
  readonly addresses: readonly MultiaddrString[]
  /** The node's external address, if other nodes have failed to connect to it. */
  readonly closedAddress?: MultiaddrString
  /** The configured DNS names that the node does not announce, because nodes on the internet cannot use them. */
  readonly privateNames: readonly string[]
  /** One address for each bootstrap node that could not be reached at the last attempt. */
  readonly silentBootstrapNodes: readonly MultiaddrString[]
  /** The routers that did not respond to the last request, each with the reason. */
  readonly silentRouters: readonly string[]
  /** Undefined if the node announces nothing. */
  readonly announcing?: AnnounceHealth
}
