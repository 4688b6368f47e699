/** Creates a server's parts for versions and follows, including the worker that keeps the follows up to date. */

import { type AbortOptions, forwardTo } from '@quorate/base'
import type { CidString } from '@quorate/client/api'
import { refuseDenied } from '../../../pins/requests/refuse-denied.ts'
import { SAFE_DEFAULTS_LEVEL } from '../../../state/feature-levels.ts'
import { FollowUpdater } from '../follow/follow-updater.ts'
import { LocalFollows } from '../follow/local-follows.ts'
import { measuredFollows } from '../follow/measured-follows.ts'
import type { Peer, Server } from '../needs.ts'
import type { LocalNames } from '../own/local-names.ts'
import { LocalVersions } from './local-versions.ts'
import { SeriesWriter } from './series-writer.ts'

export function createSeries(
  { api, features, resolver, refusing, denyList, policy }: Peer,
  server: Server,
  ownNames: LocalNames
) {
  const writer = new SeriesWriter({ ...server, owners: forwardTo(() => features.hooks.ownerPins!) })
  const copiesOf = (cid: CidString, call: AbortOptions, owner: string | undefined) =>
    (owner === undefined ? api : api.ofOwner(owner)).copiesOf(cid, call)
  const { measure, stop } = measuredFollows(api)
  const versions = new LocalVersions(writer, ownNames, {
    keepsRemoved: () => policy.keepRemovedMs > 0,
    remembers: () => server.consensus.hasLevel(SAFE_DEFAULTS_LEVEL),
    content: server.keptContent
  })
  // A name that is restored at once must not find its old list. If this fails, the leader removes the list later.
  ownNames.onRemoved = (id, call) => versions.tidy(call, [id]).catch(() => undefined)
  const follows = new LocalFollows({
    writer,
    names: resolver,
    connector: refusing,
    refuseDenied: (cid) => refuseDenied(denyList, cid),
    measure
  })
  const worker = new FollowUpdater({ ...server, follows, copiesOf, tidy: (call) => versions.tidy(call) })
  return { series: { versions, follows }, worker, stop }
}
