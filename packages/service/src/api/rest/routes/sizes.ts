/** The routes that report the sizes of pins: `/sizes`. */

import { routes } from '@quorate/client/api'
import { peerFor, type RouteServer } from '@quorate/http'
import type { ClusterPeer } from '@quorate/ports'

export function sizeRoutes(server: RouteServer, peer: ClusterPeer): void {
  server.pages(routes.sizes, ({ query, sender, signal }) => peerFor(peer, sender).sizes.list(query, { signal }))
  server.object(routes.largestPins, ({ query, sender, signal }) =>
    peerFor(peer, sender).sizes.largest(query.limit, { signal })
  )
}
