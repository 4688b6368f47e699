/** Manages the servers for a client, by asking one of them. Each operation may be repeated at another server. Called by `api/peers.ts`. */

import type { AbortOptions } from '@quorate/base'
import type { PeerIdString, RaftPeer, RebalanceProgress } from '@quorate/client/api'
import type { AdmissionRequest, Servers } from '../ports.ts'
import { rpcMethods } from '../rpc/methods.ts'
import type { ServerLink, Terms } from './server-link.ts'

/** Garbage is collected first, and the IPFS nodes read every pin before that. */
const REBALANCE_SILENCE_MS = 60 * 60 * 1_000

const { servers } = rpcMethods

export class RemoteServers implements Servers {
  readonly #link: ServerLink
  readonly #terms: Terms

  /** @param timeoutMs - how long a server may take */
  constructor(link: ServerLink, timeoutMs: number) {
    this.#link = link
    this.#terms = { timeoutMs }
  }

  async add(peer: PeerIdString, options: AbortOptions = {}): Promise<void> {
    await this.#link.call('add a peer', servers.add, { peer }, options, this.#terms)
  }

  async admit({ peer, storing }: AdmissionRequest, options: AbortOptions = {}): Promise<void> {
    await this.#link.call('admit a peer', servers.admit, { peer, storing }, options, this.#terms)
  }

  async remove(peer: PeerIdString, options: AbortOptions = {}): Promise<void> {
    await this.#link.call('remove a peer', servers.remove, { peer }, options, this.#terms)
  }

  async drain(peer: PeerIdString, draining: boolean, options: AbortOptions = {}): Promise<void> {
    await this.#link.call('drain a peer', servers.drain, { peer, draining }, options, this.#terms)
  }

  async transfer(to: PeerIdString | undefined, options: AbortOptions = {}): Promise<PeerIdString> {
    const { leader } = await this.#link.call('hand leadership over', servers.transfer, { to }, options, this.#terms)
    return leader
  }

  async *status(options: AbortOptions = {}): AsyncIterable<RaftPeer> {
    const seen = new Set<PeerIdString>()
    for await (const row of this.#link.stream('read the status of the servers', servers.status, null, options)) {
      if (seen.has(row.id)) continue
      seen.add(row.id)
      yield row
    }
  }

  /** If the server fails, the next one begins again with the disks as they are then. */
  rebalance(options: AbortOptions = {}): AsyncIterable<RebalanceProgress> {
    return this.#link.stream('move pins', servers.rebalance, null, options, { timeoutMs: REBALANCE_SILENCE_MS })
  }
}
