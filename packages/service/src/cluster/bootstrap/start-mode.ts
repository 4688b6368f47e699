/**
 * Determines from the options and the data folder whether a node is a server or a client, and how a new server gets
 * into a cluster.
 */

import type { RunDaemonOptions, ServiceConfig } from '@quorate/config'
import { readClientFile } from '../../node/data-folder/client-file.ts'
import { readGroup } from '../../node/data-folder/group-file.ts'

/**
 * How a server without data gets into a cluster.
 *
 * - `auto`: it forms a cluster alone or with the peers in `init_peerset`, as IPFS Cluster does.
 * - `single`: it forms a cluster alone.
 * - `expect`: it forms a cluster with a given number of servers, or joins an existing cluster.
 * - `wait`: it waits to join an existing cluster.
 */
export type StartMode = 'auto' | 'single' | 'expect' | 'wait'

export function startMode(
  { cluster, consensus }: ServiceConfig,
  { bootstrapSingle, server }: Pick<RunDaemonOptions, 'bootstrapSingle' | 'server'>
): StartMode {
  const { bootstrapExpect } = consensus.raft
  if (bootstrapSingle || bootstrapExpect === 1) return 'single'
  if (bootstrapExpect > 1) return 'expect'
  const joins = cluster.startJoin.length + cluster.retryJoin.length > 0 || cluster.autoJoin
  return server || joins ? 'wait' : 'auto'
}

/**
 * Returns whether the node starts as a client. A peer that was a client stays a client, unless it is told to be a
 * server or to start a cluster. `--bootstrap` names only the cluster to join, and not a role.
 */
export async function isClient(config: ServiceConfig, options: RunDaemonOptions): Promise<boolean> {
  const { dataFolder, bootstrapExpect } = config.consensus.raft
  if (options.client || config.cluster.role !== 'server') return true
  if (options.bootstrapSingle || options.server || (bootstrapExpect > 0 && options.bootstrap.length === 0)) return false
  return (await readClientFile(config.folder)) !== undefined && (await readGroup(dataFolder)) === undefined
}
