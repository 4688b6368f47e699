/**
 * Answers `id` and `peers ls`: asks each member about itself. The time is limited, so that a member that is down does not delay the
 * others.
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
/** Shorter, so that a peer still answers in time when its IPFS node hangs. */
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

  /** This peer. */
  async info(options: AbortOptions = {}): Promise<PeerInfo> {
    const { libp2p, members, connector } = this.#parts
    using deadline = ipfsDeadline('id', IPFS_TIMEOUT_MS, options.signal)
    return {
      id: this.#init.id,
      addresses: libp2p.getMultiaddrs().map((address) => withPeerId(address.toString(), this.#init.id)),
      clusterPeers: members
        .list()
        .filter(({ status }) => status === 'alive')
        .map(({ id }) => id),
      clusterPeersAddresses: members
        .list()
        .filter(({ id }) => id !== this.#init.id)
        .flatMap(({ id, addresses }) => addresses.map((address) => withPeerId(address, id))),
      version: this.#init.version,
      commit: '',
      rpcProtocolVersion: RPC_PROTOCOL,
      error: '',
      ipfs: await connector.id({ signal: deadline.signal }).catch((error: unknown) => ({
        id: undefined,
        addresses: [],
        error: errorMessage(error)
      })),
      peername: this.#init.peername
    }
  }

  /** One member, asked now; with `error` set if it does not answer. */
  async infoOf(peer: PeerIdString, options: AbortOptions = {}): Promise<PeerInfo> {
    if (peer === this.#init.id) return await this.info(options)
    const member = this.#parts.members.list().find(({ id }) => id === peer)
    try {
      const info = await this.#parts.rpc.call(peer, rpcMethods.peer.info, null, {
        ...options,
        timeoutMs: INFO_TIMEOUT_MS
      })
      // Commands find a peer by its name in this list.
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

  /** All members, sorted by ID. A new peer knows only itself until it has the log. */
  async *peers(options: AbortOptions = {}): AsyncIterable<PeerInfo> {
    const ids = this.#parts.members.ids()
    yield* await Promise.all((ids.length === 0 ? [this.#init.id] : ids).map((peer) => this.infoOf(peer, options)))
  }
}
