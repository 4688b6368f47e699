/**
 * Connects datacenters (`docs/operate/datacenters.md`). The servers of all datacenters find each other in one gossip
 * group, the wide-area pool. A request with `dc=NAME` is forwarded to that datacenter as HTTP, so every route works
 * there. `mirrors/` copies the pins of another datacenter to this one.
 */

import { disclosesAll } from '@quorate/client/api'
import type { MirrorsApi } from '@quorate/ports'
import { guardWrites } from '../../api/operations/guard-writes.ts'
import { relay } from '../../client-role/relay.ts'
import type { Feature, FeatureParts } from '../feature.ts'
import { mirrorMethods } from './calls.ts'
import { Mirrors } from './mirrors/mirrors.ts'
import { createMirrorsApi } from './mirrors/mirrors-api.ts'
import { mirrorProblems } from './mirrors/mirrors-metric.ts'
import type { Peer, Server } from './needs.ts'
import { roleOfDatacenter } from './policy.ts'
import { RemoteIpfsNodes } from './remote-ipfs-nodes.ts'
import { mirrorRoutes } from './routes.ts'

// `agent/` passes these functions to the metrics server, to the expiry of pins and to the admission of members.
export { MIRRORS_METRIC, mirrorsIn } from './mirrors/mirrors-metric.ts'
export { followsSource } from './mirrors/plan.ts'
export { sharedSecretProblem } from './shared-secret.ts'
// `agent/` creates the link, because a node joins the wide-area pool before it has a role.
export { WideAreaLink } from './wide-area-link.ts'

type Api = 'mirrors'

export const datacenters = {
  calls: [mirrorMethods],
  routes: mirrorRoutes,
  onServer(peer, server) {
    const { cluster } = peer.config
    const mirrors = new Mirrors({ ...peer, ...server, logger: peer.loggerFor('mirrors') }, cluster.mirrors)
    const remoteNodes = new RemoteIpfsNodes({
      ...server,
      mayRead: (datacenter) => roleOfDatacenter(cluster.wan, datacenter) !== undefined,
      getsOnlyPublic: (name) =>
        server.state.policy() !== undefined &&
        server.datacenters
          .members()
          .some(({ datacenter, build, status }) => datacenter === name && status !== 'left' && disclosesAll(build)),
      known: peer.swarm
    })
    return {
      ...onEveryPeer(peer, createMirrorsApi(peer, server, mirrors)),
      workers: [mirrors],
      informers: [remoteNodes.informer(), mirrors.informer()],
      problems: () => mirrorProblems(server.monitor, peer.leader()),
      start: () => void remoteNodes.start(),
      stop: () => remoteNodes.stop()
    }
  },
  onClient: (peer, client) => onEveryPeer(peer, relay(mirrorMethods, client))
} satisfies Feature<Api, Peer, Server>

const onEveryPeer = ({ refuseIfReadOnly }: Peer, mirrors: MirrorsApi): FeatureParts<Api> => ({
  api: { mirrors: guardWrites(mirrors, refuseIfReadOnly, { reads: ['identity'], writes: ['decide'] }) }
})
