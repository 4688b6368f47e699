/** The REST routes for the versions of a name and for follows, under `/versions` and `/follows`. */

import { routes } from '@quorate/client/api'
import {
  allowedName,
  type Call,
  checkRecordTimes,
  type DeniedPathsComponents,
  peerFor,
  type RouteServer,
  refuseWithTargets
} from '@quorate/http'
import type { ClusterPeer, VersionsApi } from '@quorate/ports'
import { uploadRoute } from '../../../api/rest/routes/add.ts'

export function versionRoutes(server: RouteServer, peer: ClusterPeer, rules: DeniedPathsComponents): void {
  /**
   * Returns the operations on versions for the request's sender, and the name in the request. Throws if the sender may
   * not use that name.
   */
  async function allowed({
    params,
    sender,
    signal
  }: Call<{ readonly name: string }, unknown, unknown>): Promise<[VersionsApi, string]> {
    const { names, versions } = peerFor(peer, sender)
    return [versions, await allowedName(names, sender, params.name, { signal })]
  }
  server.object(routes.nameVersions, async (call) => {
    const [versions, which] = await allowed(call)
    return await versions.list(which, { signal: call.signal })
  })
  uploadRoute(server, routes.uploadVersion, async function* (entries, call) {
    const [versions, which] = await allowed(call)
    yield* versions.upload(which, entries, call.query, { signal: call.signal, by: call.by })
  })
  server.object(routes.publishVersion, async (call) => {
    const { params, query, sender, signal, by } = call
    const [versions, which] = await allowed(call)
    return await versions.publish(which, params.cid, query, { ...checkRecordTimes(sender), signal, by })
  })
  server.object(routes.rollBack, async (call) => {
    const { query, sender, signal, by } = call
    const [versions, which] = await allowed(call)
    return await versions.rollBack(which, query.to, { ...checkRecordTimes(sender), signal, by })
  })
  server.stream(routes.follows, async function* ({ sender, signal }) {
    yield* await peerFor(peer, sender).follows.list({ signal })
  })
  server.object(routes.follow, async ({ params, query, sender, signal, by }) => {
    await refuseWithTargets(rules, params.path, { signal })
    return await peerFor(peer, sender).follows.add(params.path, query, { signal, by })
  })
  server.none(routes.unfollow, ({ params, sender, signal, by }) =>
    peerFor(peer, sender).follows.end(params.path, { signal, by })
  )
}
