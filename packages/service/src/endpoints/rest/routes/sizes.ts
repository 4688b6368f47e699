/** The sizes of pins: `/sizes`. */

import { routes } from '@quorate/client/api'
import type { ClusterPeer } from '../../../ports.ts'
import type { RouteServer } from '../route-server.ts'

export function sizeRoutes(server: RouteServer, { sizes }: ClusterPeer): void {
  server.pages(routes.sizes, ({ query, signal }) => sizes.list(query, { signal }))
  server.object(routes.largestPins, ({ query, signal }) => sizes.largest(query.limit, { signal }))
}
