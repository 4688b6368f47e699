/**
 * The routes about this peer and the members of the cluster: `/id`, `/version`, `/health`, `/openapi.json` and
 * `/peers/…`.
 */

import { encodeLine, routes } from '@quorate/client/api'
import { headersOf, type RouteServer } from '@quorate/http'
import type { ClusterPeer, HttpAgent } from '@quorate/ports'

export function peerRoutes(server: RouteServer, peer: ClusterPeer, agent: HttpAgent | undefined): void {
  server.object(routes.id, ({ signal }) => peer.peers.info({ signal }))
  server.object(routes.version, async () => ({ version: peer.version }))
  server.none(routes.health, async () => undefined)
  // The OpenAPI document is built on the first request, because few callers need it. The route needs no credentials, so
  // all responses share one buffer to limit memory.
  let document: Promise<Buffer> | undefined
  server.raw(routes.openapi, async (_call, _request, reply) => {
    document ??= import('@quorate/client/openapi').then(({ openApiDocument }) =>
      Buffer.from(encodeLine(routes.openapi.answer.codec, openApiDocument(peer.version)))
    )
    const body = await document
    reply.raw.writeHead(200, { ...headersOf(reply), 'Content-Type': 'application/json', 'Content-Length': body.length })
    reply.raw.end(body)
  })
  server.stream(routes.peers, ({ signal }) => peer.peers.list({ signal }))
  server.object(routes.peerAdd, ({ body, signal }) => peer.peers.add(body.peerId, { signal }))
  server.stream(routes.peerDrain, ({ params, signal }) => peer.peers.drain(params.peer, { signal }))
  server.none(routes.peerUndrain, ({ params, signal }) => peer.peers.undrain(params.peer, { signal }))
  server.none(routes.peerAllowPrivate, ({ params, signal }) => peer.peers.allowPrivate(params.peer, true, { signal }))
  server.none(routes.peerForbidPrivate, ({ params, signal }) => peer.peers.allowPrivate(params.peer, false, { signal }))
  server.stream(routes.peersRebalance, ({ signal }) => peer.peers.rebalance({ signal }))
  server.stream(routes.peersRaft, ({ signal }) => peer.peers.raft({ signal }))
  server.object(routes.peersTransfer, async ({ query, signal }) => ({
    leader: await peer.peers.transfer(query.to, { signal })
  }))
  server.none(routes.peerRemove, async ({ params, query, signal }) => {
    const status = () => agent?.members().find(({ id }) => id === params.peer)?.status
    const before = status()
    await peer.peers.remove(params.peer, { ...query, signal })
    // Drop the removed peer from the list of nodes, unless it was running and has left by itself. In that case it stays
    // listed with the status `left`.
    if (before !== undefined && (before !== 'alive' || status() !== 'left')) agent?.forget?.(params.peer)
  })
}
