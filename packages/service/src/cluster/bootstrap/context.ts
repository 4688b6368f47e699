/**
 * Defines the input and output of the second step of a start, in which a node whose network is open finds its cluster.
 */

import type { Logger } from '@quorate/base'
import type { RunDaemonOptions, ServiceConfig } from '@quorate/config'
import type { ClusterConfig, NodeId } from '@quorate/raft'
import type { Group } from '../../node/data-folder/group-file.ts'
import type { PeerstoreFile } from '../../node/data-folder/peerstore-file.ts'
import type { Pool } from '../members/pool.ts'
import type { Network } from '../network/network.ts'
import type { BootstrapExpect } from './bootstrap-expect.ts'

/** The parts of a starting node that are needed to find its cluster. */
export interface BootstrapContext {
  readonly config: ServiceConfig
  readonly options: Pick<RunDaemonOptions, 'bootstrap' | 'bootstrapSingle' | 'clusterPort' | 'server' | 'names'>
  readonly network: Network
  readonly peerstore: PeerstoreFile
  /** The peer IDs in `peer_addresses` and in the peerstore file. */
  readonly peerstorePeers: readonly string[]
  /** The nodes that this node knows through gossip. */
  readonly pool: Pool
  readonly bootstrapExpect: BootstrapExpect
  /** Reads the ID of the embedded IPFS node from the data folder. Resolves to undefined if there is no key. */
  readonly storedIpfsId?: () => Promise<string | undefined>
  /** Sets the text that tells API callers what the node is doing, such as `it is joining a cluster`. */
  readonly setStep: (step: string) => void
  /** Logs the address of the API. It is called if the node may have to wait a long time for its cluster. */
  readonly announceWaiting: () => void
  readonly logger: (component: string) => Logger
  /** Set if this process has already learned that the existing data must not be used. The value is the reason. */
  readonly lost: string | undefined
  /** Aborts when the daemon is told to stop. */
  readonly stop: AbortSignal
}

/** The parts that are needed to judge the data folder. They exist before gossip opens. */
export type FolderContext = Pick<BootstrapContext, 'config' | 'options' | 'network' | 'bootstrapExpect'>

/** Describes the consensus data with which a server will run. */
export interface ServerData {
  readonly group: Group
  /** True if the data is created during this start. */
  readonly fresh: boolean
  /** The initial Raft configuration. Set only if a new cluster is being formed. */
  readonly bootstrap: ClusterConfig | undefined
  /**
   * The peers to connect to until the log lists the members. For a peer that joins, these are the members that accepted
   * it.
   */
  readonly knownPeers: readonly string[]
  /** True if the start must fail when no leader is elected in time. */
  readonly forming: boolean
}

export const firstConfig = (voters: readonly NodeId[]): ClusterConfig => ({ voters, outgoing: [], learners: [] })
