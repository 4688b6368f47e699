/**
 * The routes `/mirrors`, which report the state of the mirrors and take the operator's decisions about them, and
 * `/identity`, which returns the IDs by which a mirror recognizes this cluster.
 */

import { routes } from '@quorate/client/api'
import { peerFor, type RouteServer } from '@quorate/http'
import type { ClusterPeer } from '@quorate/ports'
import { MIRRORS_METRIC, mirrorsIn } from './mirrors/mirrors-metric.ts'

export function mirrorRoutes(server: RouteServer, { peer }: { readonly peer: ClusterPeer }): void {
  server.stream(routes.mirrors, async function* ({ sender, signal }) {
    yield* mirrorsIn((await peerFor(peer, sender).health.report(MIRRORS_METRIC, { signal })).metrics)
  })
  server.none(routes.mirrorKeep, ({ params, signal }) => peer.mirrors.decide(params.name, 'keep', { signal }))
  server.none(routes.mirrorRelease, ({ params, signal }) => peer.mirrors.decide(params.name, 'release', { signal }))
  server.object(routes.identity, ({ signal }) => peer.mirrors.identity({ signal }))
}
