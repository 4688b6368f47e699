/**
 * Keeps a client from using a server that has moved to another cluster, as a recovered server has. Such a server still
 * knows the client, but may lack writes that the client has stored. The client would take those for removed pins, and
 * delete what may be their last copies. Used by `server-link.ts`.
 *
 * A server changes its cluster only by a restart, so it is asked once for each connection.
 */

import type { Connection } from '@libp2p/interface'
import { type Logger, untilAborted } from '@quorate/base'
import type { PeerIdString } from '@quorate/client/api'
import { withPeerId } from '../cluster/network/address-book.ts'
import { nameOfPeer } from '../cluster/peer-names.ts'
import { rpcMethods } from '../cluster/rpc/methods.ts'
import type { PeerRpc } from '../cluster/rpc/peer-rpc.ts'

export class OtherClusterError extends Error {
  static override readonly name = 'OtherClusterError'
  override readonly name = OtherClusterError.name
}

export interface SameClusterComponents {
  readonly rpc: Pick<PeerRpc, 'call'>
  readonly connectionsTo: (server: PeerIdString) => readonly Connection[]
  readonly logger: Logger
  /** Aborts when the client stops. */
  readonly signal: AbortSignal
}

export class SameCluster {
  readonly #parts: SameClusterComponents
  readonly #clusterId: string
  readonly #checked = new WeakSet<Connection>()
  readonly #asking = new Map<PeerIdString, Promise<void>>()
  #logged = ''

  constructor(components: SameClusterComponents, clusterId: string) {
    this.#parts = components
    this.#clusterId = clusterId
  }

  /**
   * Checks a server before a request is sent to it.
   *
   * @throws {OtherClusterError} if the server is in another cluster
   */
  async beforeRequest(server: PeerIdString, signal: AbortSignal): Promise<void> {
    if (this.#parts.connectionsTo(server).length === 0) await this.#check(server, signal)
    else await this.afterResponse(server, signal)
  }

  /**
   * Checks a server again if its response may have come over a new connection.
   *
   * @throws {OtherClusterError} if the server is in another cluster
   */
  async afterResponse(server: PeerIdString, signal: AbortSignal): Promise<void> {
    if (!this.#parts.connectionsTo(server).every((one) => this.#checked.has(one))) await this.#check(server, signal)
  }

  async #check(server: PeerIdString, signal: AbortSignal): Promise<void> {
    const asking = this.#asking.getOrInsertComputed(server, () => {
      const asked = this.#ask(server).finally(() => this.#asking.delete(server))
      asked.catch(() => undefined)
      return asked
    })
    await untilAborted(asking, signal)
  }

  async #ask(server: PeerIdString): Promise<void> {
    const { rpc, connectionsTo, logger, signal } = this.#parts
    const { clusterId, peers } = await rpc.call(server, rpcMethods.cluster.membership, null, { signal })
    if (clusterId === this.#clusterId) {
      for (const connection of connectionsTo(server)) this.#checked.add(connection)
      return
    }
    const [address] = peers.find(({ id }) => id === server)?.addresses ?? []
    const name = nameOfPeer(server)
    const message =
      `${name} has moved to cluster ${clusterId}, probably through a recovery. This peer keeps its content. To join that cluster, stop this peer and run: ` +
      `quorate-service daemon --bootstrap ${address === undefined ? `<address of ${name}>` : withPeerId(address, server)}`
    if (this.#logged !== clusterId) logger.warn(message)
    this.#logged = clusterId
    throw new OtherClusterError(message)
  }
}
