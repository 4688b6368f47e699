/** The routes below `/v1/operator/raft/`, which list the servers with their suffrage, and remove a server. */

import { badRequest, type ConsulContext, noLeader } from '../catalog-reads.ts'
import { type ConsulRoutes, failure } from '../context.ts'
import { readRaftServers } from '../raft-servers.ts'

/**
 * The Raft protocol version in which Consul's servers have IDs and can be non-voters. If the field is missing, Consul's
 * tools display an older version.
 */
const RAFT_PROTOCOL = '3'

export function operatorRoutes(context: ConsulContext): ConsulRoutes {
  const { leader, ownRaft, peer } = context
  return {
    'GET /v1/operator/raft/configuration': async ({ query, signal }) => {
      if (!query.has('stale') && leader() === undefined) throw noLeader()
      const servers = await readRaftServers(context, signal)
      return {
        Servers: servers.map((server) => ({
          ID: server.id,
          Node: server.name || '(unknown)',
          Address: server.address,
          Leader: server.peer === leader(),
          ProtocolVersion: RAFT_PROTOCOL,
          Voter: server.votes
        })),
        Index: ownRaft()?.configIndex ?? 0
      }
    },
    // This removes a server in the same way as the REST API does. Its pins are moved first, and the removal is refused
    // if the cluster would lose its majority.
    'DELETE /v1/operator/raft/peer': async ({ query, signal }) => {
      const [id, address] = [query.get('id') ?? '', query.get('address') ?? '']
      if (id === '' && address === '')
        throw badRequest("Must specify either ?id with the server's ID or ?address with IP:port of peer to remove")
      if (id !== '' && address !== '') throw badRequest('Must specify only one of ?id or ?address')
      if (leader() === undefined) throw noLeader()
      const [found, ...others] = (await readRaftServers(context, signal)).filter((server) =>
        id === '' ? server.address === address : server.id === id || server.peer === id
      )
      const named = id === '' ? `address ${JSON.stringify(address)}` : `id ${JSON.stringify(id)}`
      if (found === undefined) throw failure(`${named} was not found in the Raft configuration`)
      // Several servers can match, because a new machine may have the same address as the machine that it replaces.
      if (others.length > 0) {
        const choices = [found, ...others].map((server) => `${server.id} (${server.name})`).join(', ')
        throw badRequest(`${named} belongs to several servers. Name one by its ID: ${choices}`)
      }
      await peer.peers.remove(found.peer, { allowLoss: query.get('allow-loss') === 'true', signal })
    }
  }
}
