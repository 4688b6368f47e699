/**
 * The REST routes for owners. `/owners` manages all owners, and `/owner` describes the owner that makes the request.
 */

import { ApiError, routes } from '@quorate/client/api'
import type { RouteServer } from '@quorate/http'
import type { ClusterPeer } from '@quorate/ports'

export function ownerRoutes(server: RouteServer, { peer }: { readonly peer: ClusterPeer }): void {
  server.pages(routes.owners, ({ signal }) => peer.owners.list({ signal }))
  server.object(routes.ownerCreate, ({ body: { name, ...limits }, signal }) =>
    peer.owners.create(name, limits, { signal })
  )
  server.object(routes.ownerGet, ({ params, signal }) => peer.owners.get(params.name, { signal }))
  server.object(routes.ownerSet, ({ params, body, signal }) => peer.owners.set(params.name, body, { signal }))
  server.none(routes.ownerRemove, ({ params, query, signal }) => peer.owners.remove(params.name, { ...query, signal }))
  server.object(routes.ownOwner, async ({ sender, signal }) => {
    if (sender?.owner === undefined)
      throw new ApiError('owner-not-found', 'the caller is one of the operators, and not an owner')
    return await peer.owners.get(sender.owner, { signal })
  })
}
