/** The input and the output of the second step of a start, in which a node finds its cluster. */

import type { Logger } from '@quorate/base'
import type { RunDaemonOptions, ServiceConfig } from '@quorate/config'
import type { ClusterConfig, NodeId } from '@quorate/raft'
import type { Group } from '../../node/data-folder/group-file.ts'
import type { PeerstoreFile } from '../../node/data-folder/peerstore-file.ts'
import type { Pool } from '../members/pool.ts'
import type { Network } from '../network/network.ts'
import type { BootstrapExpect } from './bootstrap-expect.ts'

/** A node whose network is open. */
export interface BootstrapContext {
  readonly config: ServiceConfig
  readonly options: Pick<RunDaemonOptions, 'bootstrap' | 'bootstrapSingle' | 'clusterPort' | 'server' | 'names'>
  readonly network: Network
  readonly peerstore: PeerstoreFile
  /** The IDs in `peer_addresses` and in the peerstore. */
  readonly peerstorePeers: readonly string[]
  /** The nodes that this one knows by gossip. */
  readonly pool: Pool
  readonly bootstrapExpect: BootstrapExpect
  /** Tells API clients what the node does, such as `it is joining a cluster`. */
  readonly setStep: (step: string) => void
  /** Logs where the API listens. Called if the node may wait long for its cluster. */
  readonly announceWaiting: () => void
  readonly logger: (component: string) => Logger
  /** Why the existing data must not be used, if this process has learned so. */
  readonly lost: string | undefined
  /** Aborts when the daemon is told to stop. */
  readonly stop: AbortSignal
}

/** The consensus data on which a server is to run. */
export interface ServerData {
  readonly group: Group
  /** Whether the data begins with this start. */
  readonly fresh: boolean
  /** The first configuration, of a cluster that is being formed. */
  readonly bootstrap: ClusterConfig | undefined
  /** The peers to connect to until the log lists the members. For a peer that joins, these are the members that accepted it. */
  readonly knownPeers: readonly string[]
  /** Whether the start fails without a leader. */
  readonly forming: boolean
}

export const firstConfig = (voters: readonly NodeId[]): ClusterConfig => ({ voters, outgoing: [], learners: [] })
