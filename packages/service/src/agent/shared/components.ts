/** Defines the inputs of the parts that servers and clients share. They come from the open node and from the role. */

import type { Logger } from '@quorate/base'
import type { PeerIdString, StoringCopies } from '@quorate/client/api'
import type { ServiceConfig } from '@quorate/config'
import type {
  Agent,
  ClusterEvents,
  ClusterHealth,
  ClusterPeer,
  Informer,
  ReplicatedPinset,
  Servers
} from '@quorate/ports'
import type { EventHubComponents } from '../../api/events/event-hub.ts'
import type { PinMover } from '../../api/operations/peers.ts'
import type { PeerPolicy } from '../../cluster/access/peer-policy.ts'
import type { MetricStore } from '../../cluster/monitor/metric-store.ts'
import type { Network } from '../../cluster/network/network.ts'
import type { PeerParts } from '../../features/feature.ts'
import { withSpaceAdvice } from '../../pins/trash/space-advice.ts'
import type { Endpoints } from '../listeners/endpoints.ts'
import type { CopyCallsComponents } from './copy-calls.ts'

/** Returns how long a peer may be down before its pins are reallocated, or undefined if repinning is disabled. */
export const repinGraceMs = ({ cluster }: ServiceConfig): number | undefined =>
  cluster.disableRepinning ? undefined : cluster.repinGracePeriodMs

/** Time to live of the metrics that a peer sends at each ping interval. A value survives one missed ping. */
export const metricTtlMs = ({ cluster }: ServiceConfig): number => 2 * cluster.monitorPingIntervalMs

export const nodeKindOf = ({ ipfsConnector }: ServiceConfig) =>
  ipfsConnector.kind === 'embedded' ? 'embedded' : 'kubo'

/** What the shared parts need from the open node. */
export interface PeerComponents {
  readonly config: ServiceConfig
  readonly network: Pick<Network, 'id' | 'libp2p' | 'rpc' | 'connected' | 'bandwidth' | 'narrowLinks'> & {
    readonly trust: Pick<Network['trust'], 'rightsOf' | 'limitOf'>
  }
  readonly agent?: Agent | undefined
  /** See `OpenNode.isFirstJoin`. By default it always returns false. */
  readonly isFirstJoin?: () => boolean
  /** The parts that outlive the role: the registry of this node's services, the denylists and the policy. */
  readonly endpoints: Pick<Endpoints, 'registry' | 'denyList' | 'denyFiles' | 'failedApis' | 'policy'>
  readonly version: string
  readonly logger: (component: string) => Logger
}

/** What the shared parts need from the role. A server provides these from its own state, and a client asks a server. */
export interface RoleComponents
  extends Pick<PeerParts, 'clusterId' | 'members' | 'leader' | 'pins' | 'ownPins' | 'trash'> {
  readonly servers: Servers
  /** Returns whether this peer has learned that it was removed from the cluster. */
  readonly isRemoved?: () => boolean
  readonly trashPages?: CopyCallsComponents['trashPages']
  /** Returns the cluster's founding ID according to this server's state. Not provided by a client. */
  readonly foundingId?: () => string | undefined
  readonly holdsPins: boolean
  /** Direct access to the replicated pinset. Not provided by a client. */
  readonly pinset?: ReplicatedPinset | undefined
  /** Called with the value of each `ping` metric that arrives. Not provided by a client. */
  readonly onPing?: (peer: PeerIdString, value: string) => void
  readonly monitor: MetricStore
  readonly report: ClusterHealth['report']
  /** Returns the last value of a node's `services` metric, even if the node is down. */
  readonly lastServices: (peer: PeerIdString) => Promise<string | undefined>
  /** Informers in addition to the ones that every peer has. */
  readonly informers?: readonly Informer[]
  /** Returns the number of pins that have too few copies, or undefined if this peer is not the leader. */
  readonly missingCopiesCount: () => number | undefined
  /**
   * Subscribes to the changes of the whole pinset. The default is `pins.follow`, which on a client reports only some of
   * the changes.
   */
  readonly followPins?: EventHubComponents['followPins']
  /** Reads the history of the cluster's activity from a server. Provided only by a client, which records none. */
  readonly activity?: ClusterEvents['activity']
  /**
   * On a server, the operations with which `rebalance` moves pins. On a client, a function that has a server do the
   * whole rebalance.
   */
  readonly mover: PinMover | ClusterPeer['peers']['rebalance']
}

/** Returns how the copies of a storing member are counted, or undefined if the peer is not a storing member. */
export function storingIn({ trust }: PeerComponents['network'], peer: PeerIdString): StoringCopies | undefined {
  const rights = trust.rightsOf(peer)
  return rights === 'full' ? undefined : rights
}

/** Returns the option that adds advice to out-of-space errors. It adds none unless removed pins are kept. */
export const adviceOf = (policy: Pick<PeerPolicy, 'keepRemovedMs'>) => ({
  advise: (message: string) => (policy.keepRemovedMs > 0 ? withSpaceAdvice(message) : message)
})
