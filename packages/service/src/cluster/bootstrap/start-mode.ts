/** Reads from the options and the folder whether a node is a server or a client, and how a new server gets into a cluster. */

import type { RunDaemonOptions, ServiceConfig } from '@quorate/config'
import { readClientFile } from '../../node/data-folder/client-file.ts'
import { readGroup } from '../../node/data-folder/group-file.ts'

/**
 * How a server without data gets into a cluster.
 *
 * - `auto`: as IPFS Cluster does. It forms a cluster alone, or with the peers of `init_peerset`.
 * - `single`: it forms a cluster alone.
 * - `expect`: it forms a cluster with a number of other servers, or joins one.
 * - `wait`: it joins one.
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

/** A peer that was a client stays one, unless it is told to join or to start a cluster as a server. */
export async function isClient(config: ServiceConfig, options: RunDaemonOptions): Promise<boolean> {
  const { dataFolder, bootstrapExpect } = config.consensus.raft
  if (options.client || config.cluster.role !== 'server') return true
  if (options.bootstrap.length > 0 || options.bootstrapSingle || options.server || bootstrapExpect > 0) return false
  return (await readClientFile(config.folder)) !== undefined && (await readGroup(dataFolder)) === undefined
}
