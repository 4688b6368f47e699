/**
 * Pure functions that decide when the next backup is due, and which server makes it. Called by `scheduled-backups.ts`.
 */

import { backoffMs } from '@quorate/base'
import type { BackupRecord, BackupSchedule, PeerIdString } from '@quorate/client'

const FIRST_PAUSE_MS = 30_000

/**
 * Returns the failed runs since the last good backup. Failures of pruning are left out, because pruning is retried only
 * after the next backup.
 */
const failedRuns = ({ failures }: BackupSchedule) => failures.filter(({ kind }) => kind !== 'prune')

/**
 * Returns whether the server that made the last good backup is now configured to include content that the backup lacks.
 */
function includesMore({ servers, good }: BackupSchedule): boolean {
  const { includes = [], saved = [] } = servers.find(({ peer }) => peer === good?.peer) ?? {}
  return includes.some((kind) => !saved.includes(kind))
}

/**
 * Returns the time at which the next backup is due. After a failure, the pause doubles with each failed run of any
 * server, up to the backup interval.
 */
export function dueAtMs(schedule: BackupSchedule): number {
  const { good, intervalMs } = schedule
  const failures = failedRuns(schedule)
  const [last] = failures
  if (last === undefined) return good === undefined || includesMore(schedule) ? 0 : good.atMs + intervalMs
  // A server has restarted since the last failure. Its cause may be fixed, so the backup is due immediately.
  if (schedule.servers.some(({ failure, version }) => failure?.count === 0 && version >= last.atMs)) return 0
  const count = failures.reduce((sum, failure) => sum + failure.count, 0)
  return last.atMs + backoffMs(Math.min(FIRST_PAUSE_MS, intervalMs / 8), intervalMs, count - 1)
}

/**
 * Returns the servers in the order in which they try to make the next backup. The server that made the last good backup
 * is preferred, because only its folder may already have the blocks. A server with a damaged target comes before it,
 * because a backup repairs the damage. Servers whose runs have failed come last, so that the servers take turns after
 * failures.
 */
export function orderOf(schedule: BackupSchedule): readonly PeerIdString[] {
  const failures = failedRuns(schedule).filter(({ count }) => count > 0)
  const failedAtMs = ({ peer }: BackupRecord): number => failures.find((failure) => failure.peer === peer)?.atMs ?? 0
  const damaged = ({ peer }: BackupRecord): number => Number(schedule.damage?.some((one) => one.peer === peer) === true)
  return schedule.servers
    .toSorted(
      (a, b) => failedAtMs(a) - failedAtMs(b) || damaged(b) - damaged(a) || (b.goodAtMs ?? 0) - (a.goodAtMs ?? 0)
    )
    .map(({ peer }) => peer)
}
