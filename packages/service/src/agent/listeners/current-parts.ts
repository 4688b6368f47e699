/**
 * Provides the objects that the HTTP APIs and DNS call. The listeners are created once per process, while the network
 * and the role behind them can be replaced. So each object here forwards every call to the network or role that is
 * running at that time.
 */

import { type AbortOptions, forwardTo } from '@quorate/base'
import type { PeerIdString, PeerInfo, RaftPeer } from '@quorate/client/api'
import type { ClusterPeer, CurrentDenyList, HttpAgent, PeersApi } from '@quorate/ports'
import { unknownPeer } from '../../cluster/consensus/leadership.ts'
import { featureRoutes } from '../../features/index.ts'
import type { StartProgress } from './start-progress.ts'

// Routes may keep a reference to these members of the peer before a role runs, so each member forwards its own calls.
const CORE_APIS = ['health', 'pins', 'sizes', 'trash', 'content', 'blocks'] as const
const FEATURE_APIS = ['versions', 'follows', 'owners', 'ownerClaims', 'denials', 'backup', 'policy'] as const

/**
 * Creates the forwarding objects. While no role is running, calls throw `not-ready`, except for the calls in which a
 * waiting node describes itself.
 */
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
      ...Object.fromEntries([...CORE_APIS, ...FEATURE_APIS].map((key) => [key, forwardTo(() => role().peer[key])])),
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
