/**
 * Implements `id` and `peers ls` by asking each member to describe itself. Each request has a timeout, so that a member
 * that is down does not hold up the list.
 */

import { type AbortOptions, errorMessage } from '@quorate/base'
import type { PeerIdString, PeerInfo } from '@quorate/client/api'
import { type IpfsConnector, ipfsDeadline } from '@quorate/ipfs'
import type { Members } from '@quorate/ports'
import { withPeerId } from '../network/address-book.ts'
import type { ClusterHost } from '../network/host.ts'
import { rpcMethods } from '../rpc/methods.ts'
import { type PeerRpc, RPC_PROTOCOL } from '../rpc/peer-rpc.ts'

/** A peer that does not answer within this time is listed with an error. */
const INFO_TIMEOUT_MS = 3_000
/**
 * The timeout for the local IPFS node. It is shorter than `INFO_TIMEOUT_MS`, so that a peer whose IPFS node hangs still
 * responds in time.
 */
const IPFS_TIMEOUT_MS = 2_000

export interface PeerDirectoryComponents {
  readonly libp2p: ClusterHost
  readonly rpc: PeerRpc
  readonly members: Members
  readonly connector: IpfsConnector
}

export interface PeerDirectoryInit {
  readonly id: PeerIdString
  readonly peername: string
  readonly version: string
}

export class PeerDirectory {
  readonly #parts: PeerDirectoryComponents
  readonly #init: PeerDirectoryInit

  constructor(components: PeerDirectoryComponents, init: PeerDirectoryInit) {
    this.#parts = components
    this.#init = init
  }

  /** Describes this peer. */
  async info(options: AbortOptions = {}): Promise<PeerInfo> {
    const { libp2p, members, connector } = this.#parts
    using deadline = ipfsDeadline('id', IPFS_TIMEOUT_MS, options.signal)
    return {
      ...describeSelf(libp2p, this.#init),
      clusterPeers: members
        .list()
        .filter(({ status }) => status === 'alive')
        .map(({ id }) => id),
      clusterPeersAddresses: members
        .list()
        .filter(({ id }) => id !== this.#init.id)
        .flatMap(({ id, addresses }) => addresses.map((address) => withPeerId(address, id))),
      ipfs: await connector.id({ signal: deadline.signal }).catch((error: unknown) => ({
        id: undefined,
        addresses: [],
        error: errorMessage(error)
      }))
    }
  }

  /** Asks one member to describe itself. If the member does not respond, the result has `error` set. */
  async infoOf(peer: PeerIdString, options: AbortOptions = {}): Promise<PeerInfo> {
    if (peer === this.#init.id) return await this.info(options)
    const member = this.#parts.members.list().find(({ id }) => id === peer)
    try {
      const info = await this.#parts.rpc.call(peer, rpcMethods.peer.info, null, {
        ...options,
        timeoutMs: INFO_TIMEOUT_MS
      })
      // A storing member's own claims about its ID and name are not trusted, because commands use this list to find a
      // peer by name.
      return member?.storing === undefined ? info : { ...info, id: peer, peername: member.peername }
    } catch (error) {
      options.signal?.throwIfAborted()
      return {
        id: peer,
        addresses: [],
        clusterPeers: [],
        clusterPeersAddresses: [],
        version: '',
        commit: '',
        rpcProtocolVersion: '',
        error: errorMessage(error),
        ipfs: { id: undefined, addresses: [], error: '' },
        peername: member?.peername ?? ''
      }
    }
  }

  /** Describes all members, sorted by ID. A new peer lists only itself until it has received the log. */
  async *peers(options: AbortOptions = {}): AsyncIterable<PeerInfo> {
    const ids = this.#parts.members.ids()
    yield* await Promise.all((ids.length === 0 ? [this.#init.id] : ids).map((peer) => this.infoOf(peer, options)))
  }
}

/** The fields of this peer's `PeerInfo` that are known even before it has a cluster. */
export const describeSelf = (libp2p: ClusterHost, self: PeerDirectoryInit) => ({
  ...self,
  addresses: libp2p.getMultiaddrs().map((address) => withPeerId(address.toString(), self.id)),
  commit: '',
  rpcProtocolVersion: RPC_PROTOCOL,
  error: ''
})
