/** The versions of a name and the pins that follow one: `/versions`, `/follows`. */

import { routes } from '@quorate/client/api'
import type { ClusterPeer } from '../../../ports.ts'
import { checkRecordTimes } from '../../publish-rights.ts'
import type { RouteServer } from '../route-server.ts'
import { uploadRoute } from './add.ts'

export function versionRoutes(server: RouteServer, peer: ClusterPeer): void {
  server.object(routes.nameVersions, ({ params, signal }) => peer.versions.list(params.name, { signal }))
  uploadRoute(server, routes.uploadVersion, (entries, { params, query, signal, by }) =>
    peer.versions.upload(params.name, entries, query, { signal, by })
  )
  server.object(routes.publishVersion, ({ params, query, sender, signal, by }) =>
    peer.versions.publish(params.name, params.cid, query, { ...checkRecordTimes(sender), signal, by })
  )
  server.object(routes.rollBack, ({ params, query, sender, signal, by }) =>
    peer.versions.rollBack(params.name, query.to, { ...checkRecordTimes(sender), signal, by })
  )
  server.stream(routes.follows, async function* ({ signal }) {
    yield* await peer.follows.list({ signal })
  })
  server.object(routes.follow, ({ params, query, signal, by }) => peer.follows.add(params.path, query, { signal, by }))
  server.none(routes.unfollow, ({ params, signal, by }) => peer.follows.end(params.path, { signal, by }))
}
