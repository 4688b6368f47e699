/** Creates the parts of a server for scheduled backups. Called by `parts.ts`. */

import { backupsMetric, type PeerIdString } from '@quorate/client'
import { clusterClock } from '@quorate/ports'
import type { OpenNode } from '../../../agent/open-node.ts'
import type { ReplicatedState } from '../../../agent/server/replicated-state.ts'
import type { MetricStore } from '../../../cluster/monitor/metric-store.ts'
import { rpcMethods } from '../../../cluster/rpc/methods.ts'
import { BackupRecords } from './records.ts'
import { ScheduledBackups } from './scheduled-backups.ts'

const ASK_TIMEOUT_MS = 5_000

export async function openBackups(
  { config, network, endpoints, logger }: OpenNode,
  { members, consensus, readiness, stored, tokens }: ReplicatedState,
  parts: {
    readonly clusterId: string
    readonly monitor: MetricStore
    readonly isAlive: (peer: PeerIdString) => boolean
    readonly signal: AbortSignal
  }
) {
  const { clusterId, monitor, isAlive } = parts
  const { id, rpc } = network
  const { folder, backup: section } = config
  const log = logger('backup')
  const ttlMs = 2 * config.cluster.monitorPingIntervalMs
  const records = await BackupRecords.open({ members, monitor, logger: log }, { id, clusterId, folder, section })
  const worker = new ScheduledBackups(
    {
      records,
      isAlive,
      isReady: () => readiness.reason() === undefined && consensus.leader() !== undefined,
      contents: () => [
        ...(stored.names().size > 0 ? (['names'] as const) : []),
        ...(tokens.list().some(({ expireAtMs }) => (expireAtMs ?? Number.POSITIVE_INFINITY) > clusterClock.now())
          ? (['tokens'] as const)
          : [])
      ],
      async metricsOfLeader(signal) {
        const leader = consensus.leader()
        if (leader === undefined) return []
        if (leader === id) return monitor.latest(backupsMetric)
        const options = { signal, timeoutMs: ASK_TIMEOUT_MS }
        return (await rpc.call(leader, rpcMethods.health.report, { metric: backupsMetric }, options)).metrics
      },
      run:
        section &&
        (async (hasBackups, onProgress, signal) => {
          const { runInProcess } = await import('./run-in-process.ts')
          await using api = await endpoints.openPrivateApi()
          const { multiaddr, basicAuth } = api
          return await runInProcess({ section, api: { multiaddr, basicAuth }, hasBackups }, onProgress, signal)
        }),
      logger: log
    },
    { id, ttlMs }
  )
  // The APIs close before the workers stop. A run would fail then, and raise an alert.
  parts.signal.addEventListener('abort', () => void worker.stop(), { once: true })
  return { records, worker, informer: records.informer(ttlMs) }
}
