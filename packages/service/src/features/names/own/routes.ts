/** The REST routes for the cluster's own IPNS names, under `/names`. */

import { routes } from '@quorate/client/api'
import {
  allowedName,
  checkRecordTimes,
  mayUseName,
  peerFor,
  type RouteServer,
  refuseKeysToDatacenter,
  type Sender
} from '@quorate/http'
import type { ClusterPeer, OwnNames } from '@quorate/ports'

export function nameRoutes(server: RouteServer, peer: ClusterPeer): void {
  const namesOf = (sender: Sender | undefined): OwnNames => peerFor(peer, sender).names
  server.stream(routes.names, async function* ({ sender, signal }) {
    // Skip the content check for a token that is limited to certain names, because it would reveal what is pinned.
    const listed = await namesOf(sender).list({ signal, withContent: sender?.names === undefined })
    yield* listed.filter(({ label }) => mayUseName(sender, label))
  })
  server.object(routes.nameCreate, ({ params, query, sender, signal }) =>
    namesOf(sender).create(params.name, { ...query, signal })
  )
  server.object(routes.nameRemove, ({ params, sender, signal }) => namesOf(sender).remove(params.name, { signal }))
  server.object(routes.namePublish, async ({ params, query: { value, ...times }, sender, signal }) => {
    const limit = checkRecordTimes(sender, times)
    const which = await allowedName(namesOf(sender), sender, params.name, { signal })
    return await namesOf(sender).publish(which, value, { ...times, ...limit, signal })
  })
  server.object(routes.nameRename, ({ params, query, sender, signal }) =>
    namesOf(sender).rename(params.name, query.to, { signal })
  )
  server.object(routes.nameImport, ({ params, body, sender, signal }) =>
    namesOf(sender).importKey(params.name, body, { signal })
  )
  server.object(routes.nameExport, ({ params, query, sender, signal }) => {
    refuseKeysToDatacenter(sender)
    return namesOf(sender).exportKey(params.name, query.format, { signal })
  })
}
