/** The cluster's own IPNS names: `/names`, and `/backup/names`. */

import { ApiError, routes } from '@quorate/client/api'
import { restoreNames, saveNames } from '../../../api/backup/names.ts'
import type { Sender } from '../../../http/authenticate.ts'
import type { OwnNames } from '../../../ports.ts'
import { checkRecordTimes } from '../../publish-rights.ts'
import type { RouteServer } from '../route-server.ts'

export function nameRoutes(server: RouteServer, names: OwnNames): void {
  server.stream(routes.names, async function* ({ signal }) {
    yield* await names.list({ signal, withContent: true })
  })
  server.object(routes.nameCreate, ({ params, query, signal }) => names.create(params.name, { ...query, signal }))
  server.object(routes.nameRemove, ({ params, signal }) => names.remove(params.name, { signal }))
  server.object(routes.namePublish, ({ params, query: { value, ...times }, sender, signal }) => {
    const limit = checkRecordTimes(sender, times)
    return names.publish(params.name, value, { ...times, ...limit, signal })
  })
  server.object(routes.nameRename, ({ params, query, signal }) => names.rename(params.name, query.to, { signal }))
  server.object(routes.nameImport, ({ params, body, signal }) => names.importKey(params.name, body, { signal }))
  server.object(routes.nameExport, ({ params, query, sender, signal }) => {
    refuseOtherDatacenter(sender)
    return names.exportKey(params.name, query.format, { signal })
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
