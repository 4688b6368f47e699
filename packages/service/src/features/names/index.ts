/**
 * The names feature (`docs/reference/names.md`).
 *
 * - `resolve/` looks up IPNS names and DNSLink domains.
 * - `own/` signs and republishes the cluster's own names.
 * - `versions/` keeps earlier contents of an own name pinned, so that the name can be rolled back.
 * - `follow/` keeps the current content of any name pinned.
 *
 * In the replicated state, the versions of one name or one follow are called a *series*.
 */

import type { OwnNames, SeriesParts } from '@quorate/ports'
import { listedPins } from '../../api/operations/listed-pins.ts'
import { answer } from '../../client-role/relay.ts'
import type { Feature, FeatureParts } from '../feature.ts'
import { followCalls, nameCalls, nameMethods, versionCalls } from './calls.ts'
import type { Peer, Server } from './needs.ts'
import { NameReceiver, NameSender } from './own/followed-names.ts'
import { guardNames } from './own/guard.ts'
import { NameContents } from './own/name-content.ts'
import { createOwnNames } from './own/on-server.ts'
import { viewNames } from './own/owner-view.ts'
import { publishingContent } from './own/publish-content.ts'
import { remoteNames } from './own/remote-names.ts'
import { nameRoutes } from './own/routes.ts'
import { createSeries } from './versions/on-server.ts'
import { guardFollows, versionOperations } from './versions/operations.ts'
import { ownerFollows, ownerVersions } from './versions/owner-view.ts'
import { answerSeries, remoteSeries } from './versions/remote-versions.ts'
import { versionRoutes } from './versions/routes.ts'

// Used by the `move-in` feature to import names from Kubo.
export { readKeyFile } from './own/key-files.ts'
export { verifyRecord } from './resolve/ipns-record.ts'
// `agent/` creates the resolver, because it must wrap the IPFS node before the peer starts as a server or client.
export type { NameResolver } from './resolve/name-resolver.ts'
export { createNames, resolvingNames } from './resolve/resolving-connector.ts'
// Used by the backups feature.
export { restoreSeries, type SavedSeriesComponents, saveSeries } from './versions/saved-series.ts'
export { SeriesWriter } from './versions/series-writer.ts'

type Api = 'names' | 'versions' | 'follows'

export const names = {
  calls: [nameCalls, versionCalls, followCalls, nameMethods],
  routes(server, parts, reader) {
    nameRoutes(server, parts.peer)
    versionRoutes(server, parts.peer, parts, reader)
  },
  onServer(peer, server) {
    const { state, checks } = server
    const { ownNames, republisher } = createOwnNames(peer, server)
    const { series, worker, stop } = createSeries(peer, server, ownNames)
    return {
      ...onEveryPeer(peer, ownNames, series),
      hooks: { ownRecord: (id) => state.names().get(id)?.published },
      workers: [republisher, worker],
      openFeed: () => new NameSender(state),
      start() {
        answer(nameCalls, ownNames, checks)
        answerSeries(series, server)
      },
      stop
    }
  },
  onClient(peer, client) {
    const receiver = new NameReceiver()
    return {
      ...onEveryPeer(peer, remoteNames(client, receiver), remoteSeries(client, receiver)),
      hooks: { ownRecord: (id) => receiver.published(id) },
      receiver
    }
  }
} satisfies Feature<Api, Peer, Server>

function onEveryPeer(peer: Peer, ownNames: OwnNames, series: SeriesParts): FeatureParts<Api> {
  const { api, refuseIfReadOnly } = peer
  const { versions } = series
  const contents = new NameContents({
    ...peer,
    versions,
    pins: listedPins(peer.pins),
    mayReveal: (cid, call) => peer.pins.mayReveal(cid, call),
    blocks: (cids, signal) => peer.blocks.read('names', cids, signal)
  })
  const ownerParts = { ...peer, series }
  return {
    api: {
      names: publishingContent(guardNames(ownNames, contents, refuseIfReadOnly), { ...peer, contents }),
      follows: guardFollows(series.follows, refuseIfReadOnly),
      versions: versionOperations({
        ...peer,
        versions,
        copiesOf: api.copiesOf,
        ofOwner: (owner) => api.ofOwner(owner).versions
      })
    },
    ofOwner: (owner) => ({
      names: viewNames(api.names, owner, () => contents.ofOwner(owner, api.ownerClaims)),
      versions: ownerVersions(ownerParts, owner),
      follows: ownerFollows(ownerParts, owner)
    })
  }
}
