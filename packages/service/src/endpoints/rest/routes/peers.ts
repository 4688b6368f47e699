/** This peer and the members of the cluster: `/id`, `/version`, `/health`, `/peers`, `/peers/raft`. */

import { routes } from '@quorate/client/api'
import type { HttpAgent } from '../../../datacenters/http-datacenters.ts'
import type { ClusterPeer } from '../../../ports.ts'
import type { RouteServer } from '../route-server.ts'

export function peerRoutes(server: RouteServer, peer: ClusterPeer, agent: HttpAgent | undefined): void {
  server.object(routes.id, ({ signal }) => peer.peers.info({ signal }))
  server.object(routes.version, async () => ({ version: peer.version }))
  server.none(routes.health, async () => undefined)
  // Loaded when it is asked for, because hardly any client does.
  server.object(routes.openapi, async () => (await import('@quorate/client/openapi')).openApiDocument(peer.version))
  server.stream(routes.peers, ({ signal }) => peer.peers.list({ signal }))
  server.object(routes.peerAdd, ({ body, signal }) => peer.peers.add(body.peerId, { signal }))
  server.stream(routes.peerDrain, ({ params, signal }) => peer.peers.drain(params.peer, { signal }))
  server.none(routes.peerUndrain, ({ params, signal }) => peer.peers.undrain(params.peer, { signal }))
  server.stream(routes.peersRebalance, ({ signal }) => peer.peers.rebalance({ signal }))
  server.stream(routes.peersRaft, ({ signal }) => peer.peers.raft({ signal }))
  server.object(routes.peersTransfer, async ({ query, signal }) => ({
    leader: await peer.peers.transfer(query.to, { signal })
  }))
  server.none(routes.peerRemove, async ({ params, signal }) => {
    const status = () => agent?.members().find(({ id }) => id === params.peer)?.status
    const before = status()
    await peer.peers.remove(params.peer, { signal })
    // A member that runs leaves by itself, and is then listed as left.
    if (before !== undefined && (before !== 'alive' || status() !== 'left')) agent?.forget?.(params.peer)
  })
}
