/** Manages the servers for a client, by asking one of them. Each operation may be repeated at another server. Called by `api/peers.ts`. */

import type { AbortOptions } from '@quorate/base'
import type { PeerIdString, RaftPeer, RebalanceProgress } from '@quorate/client/api'
import type { AdmissionRequest, Servers } from '../ports.ts'
import { rpcMethods } from '../rpc/methods.ts'
import type { PeerRpc } from '../rpc/peer-rpc.ts'
import type { ServerLink } from './server-link.ts'

/** Garbage is collected first, and the IPFS nodes read every pin before that. */
const REBALANCE_SILENCE_MS = 60 * 60 * 1_000

export class RemoteServers implements Servers {
  readonly #rpc: PeerRpc
  readonly #link: ServerLink
  readonly #timeoutMs: number

  /** @param timeoutMs - how long a server may take */
  constructor(components: { readonly rpc: PeerRpc; readonly link: ServerLink }, timeoutMs: number) {
    this.#rpc = components.rpc
    this.#link = components.link
    this.#timeoutMs = timeoutMs
  }

  async add(peer: PeerIdString, options: AbortOptions = {}): Promise<void> {
    await this.#link.ask('add a peer', options, (server, signal) =>
      this.#rpc.call(server, rpcMethods.servers.add, { peer }, { signal, timeoutMs: this.#timeoutMs })
    )
  }

  async admit({ peer, storing }: AdmissionRequest, options: AbortOptions = {}): Promise<void> {
    const request = { ...(peer !== undefined && { peer }), ...(storing !== undefined && { storing }) }
    await this.#link.ask('admit a peer', options, (server, signal) =>
      this.#rpc.call(server, rpcMethods.servers.admit, request, { signal, timeoutMs: this.#timeoutMs })
    )
  }

  async remove(peer: PeerIdString, options: AbortOptions = {}): Promise<void> {
    await this.#link.ask('remove a peer', options, (server, signal) =>
      this.#rpc.call(server, rpcMethods.servers.remove, { peer }, { signal, timeoutMs: this.#timeoutMs })
    )
  }

  async drain(peer: PeerIdString, draining: boolean, options: AbortOptions = {}): Promise<void> {
    await this.#link.ask('drain a peer', options, (server, signal) =>
      this.#rpc.call(server, rpcMethods.servers.drain, { peer, draining }, { signal, timeoutMs: this.#timeoutMs })
    )
  }

  async transfer(to: PeerIdString | undefined, options: AbortOptions = {}): Promise<PeerIdString> {
    const request = to === undefined ? {} : { to }
    const { leader } = await this.#link.ask('hand leadership over', options, (server, signal) =>
      this.#rpc.call(server, rpcMethods.servers.transfer, request, { signal, timeoutMs: this.#timeoutMs })
    )
    return leader
  }

  async *status(options: AbortOptions = {}): AsyncIterable<RaftPeer> {
    const seen = new Set<PeerIdString>()
    const rows = this.#link.stream('read the status of the servers', options, (server, signal) =>
      this.#rpc.stream(server, rpcMethods.servers.status, null, { signal })
    )
    for await (const row of rows) {
      if (seen.has(row.id)) continue
      seen.add(row.id)
      yield row
    }
  }

  /** If the server fails, the next one begins again with the disks as they are then. */
  rebalance(options: AbortOptions = {}): AsyncIterable<RebalanceProgress> {
    return this.#link.stream('move pins', options, (server, signal) =>
      this.#rpc.stream(server, rpcMethods.servers.rebalance, null, { signal, timeoutMs: REBALANCE_SILENCE_MS })
    )
  }
}
