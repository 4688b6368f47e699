/** Creates the worker, the informer and the alert that a server needs for scheduled backups. */

import { type BackupSchedule, backupsFail, backupsMetric, describeBackups } from '@quorate/client'
import { clusterClock } from '@quorate/rules'
import type { Problem } from '../../../cluster/monitor/alerts.ts'
import { nameOfPeer } from '../../../cluster/peer-names.ts'
import { rpcMethods } from '../../../cluster/rpc/methods.ts'
import type { FeatureParts } from '../../feature.ts'
import type { Peer, Server } from '../needs.ts'
import { BackupRecords } from './records.ts'
import { ScheduledBackups } from './scheduled-backups.ts'

const ASK_TIMEOUT_MS = 5_000

export async function openSchedule(
  { config, id, rpc, clusterId, members, metricTtlMs: ttlMs, refreshMetric, loggerFor }: Peer,
  { consensus, readiness, state, tokens, monitor, isAlive, openPrivateApi, signal }: Server
): Promise<Omit<FeatureParts, 'api'>> {
  const { folder, backup: section } = config
  const log = loggerFor('backup')
  const records = await BackupRecords.open({ members, monitor, logger: log }, { id, clusterId, folder, section })
  const worker = new ScheduledBackups(
    {
      records,
      isAlive,
      isReady: () => readiness.reason() === undefined && consensus.leader() !== undefined,
      contents: () => [
        ...(state.names().size > 0 ? (['names'] as const) : []),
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
          await using api = await openPrivateApi()
          const { multiaddr, basicAuth } = api
          const request = { section, api: { multiaddr, basicAuth }, hasBackups, earliestMs: clusterClock.earliest() }
          return await runInProcess(request, onProgress, signal)
        }),
      logger: log
    },
    { id, ttlMs }
  )
  // The worker is stopped early, because at shutdown the APIs close before the workers stop. A running backup would
  // then fail and raise an alert.
  signal.addEventListener('abort', () => void worker.stop(), { once: true })
  const informer = records.informer(ttlMs)
  return {
    workers: [worker],
    informers: [informer],
    problems: () => backupProblems(worker.schedule()),
    start: () => records.onChange(() => refreshMetric(informer.name))
  }
}

/** Returns a problem if the scheduled backups are failing. @param schedule - undefined if no server has a schedule */
function backupProblems(schedule: BackupSchedule | undefined): Problem[] {
  if (schedule === undefined || !backupsFail(schedule)) return []
  // The problem always names the same server, although the servers take turns after a failure. A different peer would
  // clear the alert and raise a new one.
  const { peer } = schedule.good ?? schedule.servers[0]!
  return [{ name: 'backup', peer, reason: describeBackups(schedule, Date.now(), nameOfPeer) }]
}
