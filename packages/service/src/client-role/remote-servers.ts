/** Lets a client add, remove, drain and inspect members, by sending each operation to a server. */

import type { PeerIdString } from '@quorate/client/api'
import type { PeersApi, Servers } from '@quorate/ports'
import { rpcMethods } from '../cluster/rpc/methods.ts'
import type { CallPolicy, ServerLink } from './server-link.ts'

/**
 * How long a rebalance may run without reporting progress. It starts with garbage collection, for which the IPFS nodes
 * first read every pin.
 */
const REBALANCE_SILENCE_MS = 60 * 60 * 1_000

const { servers } = rpcMethods

export interface RemoteServers extends Servers {
  /** If the server fails, the next server starts a new rebalance from the current disk usage. */
  readonly rebalance: PeersApi['rebalance']
}

/**
 * Creates the operations with which a client manages the servers.
 *
 * @param timeoutMs - the timeout for one attempt at one server
 */
export function remoteServers(link: ServerLink, timeoutMs: number): RemoteServers {
  const policy: CallPolicy = { timeoutMs }
  return {
    async add(peer, options = {}) {
      await link.call('add a peer', servers.add, { peer }, options, policy)
    },
    async admit({ peer, storing }, options = {}) {
      await link.call('admit a peer', servers.admit, { peer, storing }, options, policy)
    },
    async remove(peer, options = {}) {
      await link.call('remove a peer', servers.remove, { peer }, options, policy)
    },
    async drain(peer, draining, options = {}) {
      await link.call('drain a peer', servers.drain, { peer, draining }, options, policy)
    },
    async transfer(to, options = {}) {
      const { leader } = await link.call('hand leadership over', servers.transfer, { to }, options, policy)
      return leader
    },
    async *status(options = {}) {
      const seen = new Set<PeerIdString>()
      for await (const row of link.stream('read the status of the servers', servers.status, null, options)) {
        if (seen.has(row.id)) continue
        seen.add(row.id)
        yield row
      }
    },
    rebalance: (options = {}) =>
      link.stream('move pins', servers.rebalance, null, options, { timeoutMs: REBALANCE_SILENCE_MS })
  }
}
