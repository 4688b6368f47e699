/**
 * The DHT functions of the announcer: find the peers closest to a key, and send many provider records to one peer. Lookups use
 * `@libp2p/kad-dht`. Its `provide` is not used, because it makes a lookup and opens 20 streams for each block. Created by `network.ts`.
 */

import type { Connection, Libp2p, PeerId } from '@libp2p/interface'
import { lpStream } from '@libp2p/utils'
import type { Multiaddr } from '@multiformats/multiaddr'
import { ByteWriter } from '@quorate/base'

const LOOKUP_TIMEOUT_MS = 60_000
const DIAL_TIMEOUT_MS = 10_000
/** The time limit for one group of records. */
const GROUP_TIMEOUT_MS = 30_000
/** The number of records in one write. */
const GROUP_RECORDS = 200

/** Message types and field numbers: https://github.com/libp2p/specs/blob/master/kad-dht/README.md#rpc-messages */
const ADD_PROVIDER = 2
const PING = 5
const field = { type: 1, key: 2, providers: 9, peerId: 1, peerAddresses: 2 } as const

export interface DhtClientInit {
  readonly libp2p: Libp2p
  readonly protocol: string
  /** The addresses at which other nodes reach this one. */
  readonly addresses: () => readonly Multiaddr[]
}

export class DhtClient {
  readonly #init: DhtClientInit

  constructor(init: DhtClientInit) {
    this.#init = init
  }

  /** False if other nodes cannot connect to this one. Announcing content would then be useless. */
  get isReachable(): boolean {
    return this.#init.addresses().length > 0
  }

  /** Returns the closest peers to the key of `multihash` that answer. */
  async closestPeers(multihash: Uint8Array, signal: AbortSignal): Promise<PeerId[]> {
    const peers: PeerId[] = []
    const either = AbortSignal.any([signal, AbortSignal.timeout(LOOKUP_TIMEOUT_MS)])
    for await (const { id } of this.#init.libp2p.peerRouting.getClosestPeers(multihash, { signal: either }))
      peers.push(id)
    return peers
  }

  /** Tells a peer that this node has these blocks. Resolves when the peer has processed all records. */
  async addProvider(peer: PeerId, multihashes: readonly Uint8Array[], signal: AbortSignal): Promise<void> {
    const { libp2p, protocol, addresses } = this.#init
    const dialSignal = AbortSignal.any([signal, AbortSignal.timeout(DIAL_TIMEOUT_MS)])
    const known = libp2p.getConnections(peer).length > 0
    const stream = await libp2p.dialProtocol(peer, protocol, { signal: dialSignal })
    try {
      const messages = lpStream(stream)
      const provider = bytesField(
        field.providers,
        Buffer.concat([
          bytesField(field.peerId, libp2p.peerId.toMultihash().bytes),
          ...addresses().map(({ bytes }) => bytesField(field.peerAddresses, bytes))
        ])
      )
      for (let at = 0; at < multihashes.length; at += GROUP_RECORDS) {
        const records = multihashes
          .slice(at, at + GROUP_RECORDS)
          .map((multihash) =>
            Buffer.concat([numberField(field.type, ADD_PROVIDER), bytesField(field.key, multihash), provider])
          )
        const groupSignal = AbortSignal.any([signal, AbortSignal.timeout(GROUP_TIMEOUT_MS)])
        // The protocol does not acknowledge records, but handles messages in order. The response to a final ping confirms that all records
        // were processed.
        await messages.writeV([...records, numberField(field.type, PING)], { signal: groupSignal })
        await messages.read({ signal: groupSignal })
      }
      await stream.close({ signal: dialSignal })
    } catch (error) {
      stream.abort(error as Error)
      throw error
    } finally {
      if (!known) for (const connection of libp2p.getConnections(peer)) closeIdle(connection)
    }
  }
}

/** Closes a connection that was opened for one announcement, because a sweep opens thousands of them. */
function closeIdle(connection: Connection): void {
  if (connection.streams.every(({ status }) => status !== 'open')) connection.close().catch(() => undefined)
}

function bytesField(number: number, bytes: Uint8Array): Uint8Array {
  return new ByteWriter(16 + bytes.length)
    .varint((number << 3) | 2)
    .bytes(bytes)
    .finish()
}

function numberField(number: number, value: number): Uint8Array {
  return new ByteWriter(16)
    .varint(number << 3)
    .varint(value)
    .finish()
}
