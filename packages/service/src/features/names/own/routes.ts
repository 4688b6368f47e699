/** The cluster's own IPNS names: `/names`, and `/backup/names`. */

import { ApiError, routes } from '@quorate/client/api'
import { allowedName, checkRecordTimes, mayUseName, peerFor, type RouteServer, type Sender } from '@quorate/http'
import type { ClusterPeer, OwnNames } from '@quorate/ports'
import { restoreNames, saveNames } from './saved-names.ts'

export function nameRoutes(server: RouteServer, peer: ClusterPeer, names: OwnNames): void {
  const namesOf = (sender: Sender | undefined): OwnNames =>
    sender?.owner === undefined ? names : peerFor(peer, sender).names
  server.stream(routes.names, async function* ({ sender, signal }) {
    // The check of the content would tell a limited token what is pinned.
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
    refuseOtherDatacenter(sender)
    return namesOf(sender).exportKey(params.name, query.format, { signal })
  })
  server.object(routes.backupNames, ({ sender, signal }) => {
    refuseOtherDatacenter(sender)
    return saveNames(names, signal)
  })
  server.object(routes.backupRestoreNames, ({ body, signal }) => restoreNames(names, body, signal))
}

function refuseOtherDatacenter(sender: Sender | undefined): void {
  if (sender?.datacenter !== undefined)
    throw new ApiError('forbidden', 'keys are not sent to another datacenter. Ask a peer of the one that has them')
}
