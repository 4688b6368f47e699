/** What the parts that every peer has need from the open node and from the role. */

import type { Logger } from '@quorate/base'
import type { PeerIdString, StoringCopies } from '@quorate/client/api'
import type { ServiceConfig } from '@quorate/config'
import type { Agent, ClusterHealth, ClusterPeer, Informer, ReplicatedPinset, Servers } from '@quorate/ports'
import type { EventHubComponents } from '../../api/events/event-hub.ts'
import type { PinMover } from '../../api/operations/peers.ts'
import type { MetricStore } from '../../cluster/monitor/metric-store.ts'
import type { Network } from '../../cluster/network/network.ts'
import type { PeerParts } from '../../features/feature.ts'
import { withSpaceAdvice } from '../../pins/trash/space-advice.ts'
import type { Endpoints } from '../listeners/endpoints.ts'
import type { CopyCallsComponents } from './copy-calls.ts'

/** How long a peer may be down before its pins move to others; undefined: they never do. */
export const repinGraceMs = ({ cluster }: ServiceConfig): number | undefined =>
  cluster.disableRepinning ? undefined : cluster.repinGracePeriodMs

/** Time to live of the metrics that a peer sends at each ping interval. A value survives one missed ping. */
export const metricTtlMs = ({ cluster }: ServiceConfig): number => 2 * cluster.monitorPingIntervalMs

/** What a peer needs of the open node. */
export interface PeerComponents {
  readonly config: ServiceConfig
  readonly network: Pick<Network, 'id' | 'libp2p' | 'rpc' | 'connected' | 'bandwidth'> & {
    readonly trust: Pick<Network['trust'], 'rightsOf'>
  }
  readonly agent?: Agent | undefined
  /** See `OpenNode`. @default never */
  readonly isFirstJoin?: () => boolean
  /** `registry` has the services of this node. */
  readonly endpoints: Pick<Endpoints, 'registry' | 'denyList' | 'denyFiles'>
  readonly version: string
  readonly logger: (component: string) => Logger
}

/** What a peer gets from its role. */
export interface PeerSources
  extends Pick<PeerParts, 'clusterId' | 'members' | 'leader' | 'pins' | 'ownPins' | 'trash'> {
  readonly servers: Servers
  /** See `ClusterPeerInit`. */
  readonly isRemoved?: () => boolean
  readonly trashPages?: CopyCallsComponents['trashPages']
  /** By the state of this peer. Missing on a client. */
  readonly foundingId?: () => string | undefined
  readonly holdsPins: boolean
  /** Missing on a client. */
  readonly pinset?: ReplicatedPinset | undefined
  readonly monitor: MetricStore
  readonly report: ClusterHealth['report']
  /** Those that only a server has. */
  readonly informers?: readonly Informer[]
  /** Pins with fewer copies than they should have; undefined on a peer that does not lead. */
  readonly missingCopiesCount: () => number | undefined
  /** Follows the whole pinset. @default `follow` of `pins`, which on a client has only some of the changes */
  readonly followPins?: EventHubComponents['followPins']
  /** How `rebalance` moves pins, or what does all of it on a node without consensus. */
  readonly mover: PinMover | ClusterPeer['peers']['rebalance']
}

export function storingIn({ trust }: PeerComponents['network'], peer: PeerIdString): StoringCopies | undefined {
  const rights = trust.rightsOf(peer)
  return rights === 'full' ? undefined : rights
}

export const adviceOf = ({ cluster }: ServiceConfig) => (cluster.keepRemovedMs > 0 ? { advise: withSpaceAdvice } : {})
