/**
 * The routes below `/v1/status/`, which give the addresses of the leader and of the servers. They also work while there
 * is no leader.
 */

import type { ConsulContext } from '../catalog-reads.ts'
import type { ConsulRoutes } from '../context.ts'
import { hostAndPort } from '../json.ts'
import { readRaftServers } from '../raft-servers.ts'

export function statusRoutes(context: ConsulContext): ConsulRoutes {
  const { catalog, leader } = context
  return {
    'GET /v1/status/leader': async () => {
      const id = leader()
      const node = id === undefined ? undefined : catalog.read().nodes.find((node) => node.id === id)
      return node === undefined ? '' : hostAndPort(node)
    },
    'GET /v1/status/peers': async ({ signal }) => {
      // A client that knows no leader may be unable to reach any server, so it answers with the servers that gossip
      // lists.
      if (context.ownRaft() === undefined && leader() === undefined) {
        const { self, nodes } = catalog.read()
        const servers = nodes.filter(({ role, status }) => role === 'server' && status !== 'left')
        return self?.role === 'client' ? servers.map(hostAndPort) : []
      }
      return (await readRaftServers(context, signal)).map(({ address }) => address)
    }
  }
}
