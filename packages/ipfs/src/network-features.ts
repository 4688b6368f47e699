/** What the embedded node tells about its network, and does in it on request. The IPFS proxy answers Kubo's commands with it. */

import type { AbortOptions } from '@quorate/base'
import type { CidString, MultiaddrString, PeerIdString } from './types.ts'

export interface NodeAddresses {
  readonly id: PeerIdString
  /** Without the ID. */
  readonly addresses: readonly MultiaddrString[]
}

/** What a node has said about itself. */
export interface NodeDescription extends NodeAddresses {
  /** A protobuf of libp2p, in base64. Empty if it is not known. */
  readonly publicKey: string
  readonly agentVersion: string
  readonly protocols: readonly string[]
}

export interface NodeConnection {
  readonly peer: NodeDescription
  readonly address: MultiaddrString
  readonly direction: 'inbound' | 'outbound'
  /** Undefined until it is measured. */
  readonly roundTripMs: number | undefined
  /** The protocol of each open stream. */
  readonly streams: readonly string[]
}

/** The bytes of all sockets of the node since its start. */
export interface Traffic {
  readonly receivedBytes: number
  readonly sentBytes: number
}

export interface NetworkFeatures {
  /** @param id - of a node that this one knows, or of this one */
  describeNode(id: PeerIdString, options?: AbortOptions): Promise<NodeDescription>
  connections(options?: AbortOptions): Promise<readonly NodeConnection[]>
  /** Dials once. The addresses are trusted like the origins of a pin, and a private node dials only its sources. */
  connectNode(node: NodeAddresses, options?: AbortOptions): Promise<void>
  /** This node if it has the block, then those that the DHT and the routers name. A private node asks none. */
  findProviders(cid: CidString, count: number, options?: AbortOptions): Promise<readonly NodeAddresses[]>
  /** Announces stored blocks once. Resolves when a server of the DHT holds each record. Rejects on a node that announces nothing. */
  provide(cid: CidString, isRecursive: boolean, options?: AbortOptions): Promise<void>
  traffic(options?: AbortOptions): Promise<Traffic>
}
