/**
 * The network information and network operations that the embedded node offers. The IPFS proxy uses them to implement
 * Kubo's commands.
 */

import type { AbortOptions } from '@quorate/base'
import type { CidString, MultiaddrString, PeerIdString } from './types.ts'

export interface NodeAddresses {
  readonly id: PeerIdString
  /** The node's addresses, without its peer ID. */
  readonly addresses: readonly MultiaddrString[]
}

/** The information that a node has reported about itself. */
export interface NodeDescription extends NodeAddresses {
  /** The node's public key in libp2p's protobuf encoding, as base64. Empty if the key is not known. */
  readonly publicKey: string
  readonly agentVersion: string
  readonly protocols: readonly string[]
}

export interface NodeConnection {
  readonly peer: NodeDescription
  readonly address: MultiaddrString
  readonly direction: 'inbound' | 'outbound'
  /** The round-trip time. Undefined until it has been measured. */
  readonly roundTripMs: number | undefined
  /** The protocol of each open stream. */
  readonly streams: readonly string[]
}

/** The total bytes transferred over all of the node's sockets since it started. */
export interface Traffic {
  readonly receivedBytes: number
  readonly sentBytes: number
}

export interface NetworkFeatures {
  /**
   * Describes an IPFS node.
   *
   * @param id - the peer ID of this node, or of a node that it knows
   */
  describeNode(id: PeerIdString, options?: AbortOptions): Promise<NodeDescription>
  connections(options?: AbortOptions): Promise<readonly NodeConnection[]>
  /**
   * Dials a node once, without retrying. The addresses are trusted in the same way as the origins of a pin. A private
   * node dials nothing here, and only succeeds if it is already connected.
   */
  connectNode(node: NodeAddresses, options?: AbortOptions): Promise<void>
  /**
   * Returns providers of a block: first this node if it has the block, then the providers found in the DHT and at the
   * routers. A private node makes no lookup.
   */
  findProviders(cid: CidString, count: number, options?: AbortOptions): Promise<readonly NodeAddresses[]>
  /**
   * Announces stored blocks once. Resolves when every provider record is stored by a DHT server. Rejects if this node
   * does not announce content.
   */
  provide(cid: CidString, isRecursive: boolean, options?: AbortOptions): Promise<void>
  traffic(options?: AbortOptions): Promise<Traffic>
}
