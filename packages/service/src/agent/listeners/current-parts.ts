/** What the endpoints call. They are created once, so each part here passes every call on to the network or role that runs at that time. */

import type { AbortOptions } from '@quorate/base'
import type { PeerIdString, PeerInfo, RaftPeer } from '@quorate/client/api'
import { type ClusterPeer, type CurrentDenyList, forwardTo, type HttpAgent, type PeersApi } from '@quorate/ports'
import { unknownPeer } from '../../cluster/consensus/leadership.ts'
import { featureRoutes } from '../../features/index.ts'
import type { StartProgress } from './start-progress.ts'

/** Without a role, the parts throw `not-ready`, except for what a waiting node can say about itself. */
export function currentParts(
  progress: StartProgress,
  { id, version }: { id: PeerIdString; version: string },
  denyList: CurrentDenyList
) {
  const role = () => progress.requireRole()
  const info = async (options?: AbortOptions): Promise<PeerInfo> =>
    progress.role === undefined && progress.node !== undefined
      ? progress.node.info()
      : await role().peer.peers.info(options)
  async function* alone<T>(describe: (info: PeerInfo) => T): AsyncGenerator<T> {
    yield describe(await info())
  }
  const agent = (): HttpAgent => progress.node!.agent
  return {
    peer: forwardTo<ClusterPeer>(() => role().peer, {
      id,
      version,
      health: forwardTo(() => role().peer.health),
      pins: forwardTo(() => role().peer.pins),
      sizes: forwardTo(() => role().peer.sizes),
      trash: forwardTo(() => role().peer.trash),
      versions: forwardTo(() => role().peer.versions),
      follows: forwardTo(() => role().peer.follows),
      content: forwardTo(() => role().peer.content),
      owners: forwardTo(() => role().peer.owners),
      ownerClaims: forwardTo(() => role().peer.ownerClaims),
      denials: forwardTo(() => role().peer.denials),
      blocks: forwardTo(() => role().peer.blocks),
      backup: forwardTo(() => role().peer.backup),
      peers: forwardTo<PeersApi>(() => role().peer.peers, {
        info,
        list: (options) => progress.role?.peer.peers.list(options) ?? alone((self) => self),
        raft: (options) => progress.role?.peer.peers.raft(options) ?? alone(withoutLog)
      })
    }),
    agent: progress.node && forwardTo(agent, { datacenters: forwardTo(() => agent().datacenters) }),
    denyList,
    featureRoutes,
    events: forwardTo(() => role().events),
    pins: forwardTo(() => role().pins),
    tokens: forwardTo(() => role().tokens),
    ownNames: forwardTo(() => role().peer.names),
    connector: forwardTo(() => role().connector),
    names: forwardTo(() => role().names),
    publicNodes: () => role().publicNodes(),
    asksServer: () => progress.role?.asksServer === true,
    leader: () => progress.role?.leader(),
    ownRaft: () => progress.role?.ownRaft?.(),
    servicesOf: (peer: PeerIdString) => progress.role?.servicesOf(peer),
    refreshServices: () => progress.role?.refreshServices?.(),
    notReady: () => progress.reason('pinset'),
    start: progress
  }
}

export type CurrentParts = ReturnType<typeof currentParts>

const withoutLog = ({ id, peername }: PeerInfo): RaftPeer => ({ ...unknownPeer, id, peername, role: 'follower' })
