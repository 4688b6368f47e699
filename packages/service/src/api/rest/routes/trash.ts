/** The routes that list, restore and purge removed pins (`/trash`), and those of `AuditApi`. */

import { BadRequestError, routes, type TrashSelection } from '@quorate/client/api'
import { peerFor, type RouteServer, whileAdmitted } from '@quorate/http'
import type { ClusterPeer } from '@quorate/ports'

export function trashRoutes(server: RouteServer, peer: ClusterPeer): void {
  server.pages(routes.removedPins, ({ query, sender, signal }) => peerFor(peer, sender).trash.list(query, { signal }))
  server.pages(routes.lackingRetained, ({ sender, signal }) => peerFor(peer, sender).audit.lackingRetained({ signal }))
  server.stream(routes.unexplainedPins, ({ sender, signal }) => peerFor(peer, sender).audit.unexplained({ signal }))
  server.object(routes.releaseUnexplained, async ({ query, signal }) => ({
    cids: await peer.audit.release(query.peer ?? peer.id, query.cids, { signal })
  }))
  server.pages(routes.restorePins, ({ query, sender, signal }) =>
    whileAdmitted(sender, peerFor(peer, sender).trash.restore(stated(query), { signal }))
  )
  server.pages(routes.purgePins, ({ query, sender, signal }) =>
    whileAdmitted(sender, peerFor(peer, sender).trash.purge(stated(query), { signal }))
  )
}

/**
 * Requires an explicit selection, so that a forgotten parameter cannot restore or purge the whole trash.
 *
 * @throws {BadRequestError} if there is no filter and `all` is not set
 */
function stated(selection: TrashSelection): TrashSelection {
  const { cids, sinceMs, by, all } = selection
  if (all === true || cids.length > 0 || sinceMs !== undefined || by !== undefined) return selection
  throw new BadRequestError('no removed pins are selected: give the parameter cids, since or by, or all=true')
}
