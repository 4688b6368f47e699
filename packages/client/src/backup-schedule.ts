/**
 * Interprets the status of the scheduled backups, which the servers publish as a metric. The alerts, the Prometheus
 * metrics, `doctor` and the web page all use this code.
 */

import type { PeerIdString, PeerMetric } from './api/index.ts'
import { orUndefined } from './api/thrown.ts'

/**
 * The name of the backup metric, to be passed to `QuorateClient.metrics`. The metric is absent in a cluster that has
 * never had a backup schedule.
 */
export const backupsMetric = 'backups'

/**
 * Why a scheduled backup failed:
 *
 * - `target`: the backup target cannot be opened, read or written.
 * - `content`: the backup was written, but the cluster lacks some of the content.
 * - `prune`: the backup succeeded, but old backups were not removed. This also happens if the target is damaged or
 *   cannot be verified.
 * - `run`: any other cause.
 */
export type BackupFailureKind = 'target' | 'content' | 'prune' | 'run'

export interface BackupFailure {
  readonly kind: BackupFailureKind
  /** A description of the failure. It contains neither the location of the target nor any secret. */
  readonly message: string
  readonly atMs: number
  /**
   * Number of runs that have failed on this server since the last successful backup. A restart resets it to 0, because
   * the restart may have fixed the cause.
   */
  readonly count: number
}

/**
 * A kind of data that a restore needs in addition to pins and content. Encrypted backups have every kind, unless a
 * `with_…` key in the `backup` section of the configuration turns it off.
 */
export type BackupContent = 'names' | 'services' | 'tokens'

/** The result of verifying the backup target during a scheduled run. */
export interface BackupVerification {
  /** A random ID of the target. Servers that share a target report the same ID. */
  readonly targetId: string
  readonly atMs: number
  readonly damagedFiles: number
  /** Number of pins that at least one backup in the target cannot restore. */
  readonly affectedPins: number
  /** Number of files that this run could not read because they are in cold storage. */
  readonly coldFiles: number
}

/**
 * The status of one server's backup schedule. The other servers republish it in their own metric. Times are
 * milliseconds since the Unix epoch.
 */
export interface BackupRecord {
  readonly peer: PeerIdString
  /**
   * Orders the records of one server: the record with the highest version is the current one. The version is the time
   * of the last change, increased if necessary so that it always grows.
   */
  readonly version: number
  /** The time between backups. It is 0 if the server's schedule has been removed. */
  readonly intervalMs: number
  /** When this schedule took effect on the server. */
  readonly sinceMs: number
  readonly isRunning: boolean
  /** When the server's last successful backup began. That backup contains the pins as of this time. */
  readonly goodAtMs?: number
  /** Set if the server's last run failed. */
  readonly failure?: BackupFailure
  /**
   * The kinds of additional data that the server is configured to back up. A stored record may lack this
   * field and the following ones.
   */
  readonly includes?: readonly BackupContent[]
  /** The kinds that the server's configuration leaves out on purpose. */
  readonly omits?: readonly BackupContent[]
  /** The kinds of additional data that the server's last successful backup contains. */
  readonly saved?: readonly BackupContent[]
  /** The kinds of additional data that exist in the cluster, and that a backup should therefore contain. */
  readonly needed?: readonly BackupContent[]
  readonly verified?: BackupVerification
}

/** The status of the scheduled backups of the whole cluster. */
export interface BackupSchedule {
  /** The records of all servers that have a schedule, including servers that are down. */
  readonly servers: readonly BackupRecord[]
  /** The shortest backup interval among these servers. */
  readonly intervalMs: number
  readonly good: { readonly peer: PeerIdString; readonly atMs: number } | undefined
  /** The failures since the last successful backup, newest first. */
  readonly failures: readonly (BackupFailure & { readonly peer: PeerIdString })[]
  /** The server that is currently making a backup, if any. */
  readonly running: PeerIdString | undefined
  /**
   * True if no backup has succeeded for more than two intervals plus one minute. It is false while the very first
   * backup is still running.
   */
  readonly isOverdue: boolean
  /** The most recent verification of each target, but only for targets in which it found damage. */
  readonly damage: readonly (BackupVerification & { readonly peer: PeerIdString })[]
  /**
   * For each affected server, the kinds of data that exist in the cluster but are missing from that server's backups,
   * unless its configuration asks for that.
   */
  readonly leftOut: readonly { readonly peer: PeerIdString; readonly kinds: readonly BackupContent[] }[]
}

/**
 * Timestamps further in the future than this are ignored. They come from a wrong clock, and would make the schedule
 * wait for too long.
 */
const MAX_CLOCK_DIFFERENCE_MS = 300_000
const OVERDUE_GRACE_MS = 60_000

type Published = Pick<PeerMetric, 'peer' | 'value'>

const isFailure = (failure: Partial<BackupFailure> | null): boolean =>
  typeof failure?.kind === 'string' &&
  typeof failure.message === 'string' &&
  [failure.atMs, failure.count].every(Number.isFinite)

const isVerification = (verified: Partial<BackupVerification> | null): boolean =>
  typeof verified?.targetId === 'string' &&
  [verified.atMs, verified.damagedFiles, verified.affectedPins, verified.coldFiles].every(Number.isFinite)

const isRecord = (record: Partial<BackupRecord> | null): record is BackupRecord =>
  typeof record?.peer === 'string' &&
  [record.version, record.intervalMs, record.sinceMs, record.goodAtMs ?? 0].every(Number.isFinite) &&
  (record.failure === undefined || isFailure(record.failure)) &&
  (record.verified === undefined || isVerification(record.verified)) &&
  [record.includes, record.omits, record.saved, record.needed].every(
    (kinds) => kinds === undefined || Array.isArray(kinds)
  )

function recordsOf(value: string): readonly BackupRecord[] {
  return orUndefined(() => (JSON.parse(value) as Partial<BackupRecord>[]).filter(isRecord)) ?? []
}

/**
 * Returns the latest record of each server, sorted by peer ID. `isRunning` is trusted only if the server itself
 * publishes it, because other servers keep republishing the record after that server has crashed.
 */
export function backupRecordsIn(metrics: readonly Published[]): readonly BackupRecord[] {
  const latest = new Map<PeerIdString, BackupRecord>()
  const runningVersions = new Map<PeerIdString, number>()
  for (const { peer, value } of metrics) {
    for (const record of recordsOf(value)) {
      if (record.peer === peer && record.isRunning === true)
        runningVersions.set(peer, Math.max(record.version, runningVersions.get(peer) ?? 0))
      if (record.version >= (latest.get(record.peer)?.version ?? 0)) latest.set(record.peer, record)
    }
  }
  return [...latest.values()]
    .map((record) => ({ ...record, isRunning: runningVersions.get(record.peer) === record.version }))
    .sort((a, b) => (a.peer < b.peer ? -1 : 1))
}

/**
 * Combines the servers' records into the backup status of the whole cluster.
 *
 * @param metrics - the unexpired values of {@link backupsMetric}
 * @returns undefined if no server has a schedule
 */
export function backupScheduleIn(metrics: readonly Published[], nowMs: number): BackupSchedule | undefined {
  const records = backupRecordsIn(metrics)
  const servers = records.filter(({ intervalMs }) => intervalMs > 0)
  if (servers.length === 0) return undefined
  const isPast = ({ atMs }: { atMs: number }): boolean => atMs <= nowMs + MAX_CLOCK_DIFFERENCE_MS
  const latestFirst = (a: { atMs: number }, b: { atMs: number }): number => b.atMs - a.atMs
  const [good] = servers
    .flatMap(({ peer, goodAtMs }) => (goodAtMs === undefined ? [] : [{ peer, atMs: goodAtMs }]))
    .filter(isPast)
    .sort(latestFirst)
  const failures = servers
    .flatMap(({ peer, failure }) => (failure === undefined ? [] : [{ ...failure, peer }]))
    .filter((failure) => isPast(failure) && failure.atMs >= (good?.atMs ?? 0))
    .sort(latestFirst)
  const intervalMs = Math.min(...servers.map((server) => server.intervalMs))
  const running = servers.find(({ isRunning }) => isRunning)?.peer
  const waitedMs = nowMs - (good?.atMs ?? Math.min(...servers.map(({ sinceMs }) => sinceMs)))
  const isOverdue = waitedMs > 2 * intervalMs + OVERDUE_GRACE_MS && (good !== undefined || running === undefined)
  const [damage, leftOut] = [damageOf(servers), leftOutOf(servers, good?.peer)]
  return { servers, intervalMs, good, failures, running, isOverdue, damage, leftOut }
}

function damageOf(servers: readonly BackupRecord[]): BackupSchedule['damage'] {
  const all = servers.flatMap(({ peer, verified }) => (verified === undefined ? [] : [{ ...verified, peer }]))
  const latest = new Map(all.sort((a, b) => a.atMs - b.atMs).map((verified) => [verified.targetId, verified]))
  return [...latest.values()].filter(({ damagedFiles, affectedPins }) => damagedFiles + affectedPins > 0)
}

const contentNames: Readonly<Record<BackupContent, string>> = {
  names: 'the names with their keys',
  services: 'the registered services',
  tokens: 'the access tokens'
}

/**
 * Finds the kinds of data that exist in the cluster but are missing from each server's backups.
 *
 * @param maker - the server that made the last successful backup. Its `needed` list is applied to all servers, because
 *   registered services are discovered only during a backup run
 */
function leftOutOf(servers: readonly BackupRecord[], maker: PeerIdString | undefined): BackupSchedule['leftOut'] {
  const known = servers.find(({ peer }) => peer === maker)?.needed ?? []
  return servers.flatMap(({ peer, includes, omits = [], saved, needed = [] }) => {
    const isSaved = (kind: BackupContent): boolean =>
      includes?.includes(kind) !== false && (peer !== maker || saved?.includes(kind) !== false)
    const kinds = (Object.keys(contentNames) as BackupContent[]).filter(
      (kind) => [...needed, ...known].includes(kind) && !isSaved(kind) && !omits.includes(kind)
    )
    return kinds.length === 0 ? [] : [{ peer, kinds }]
  })
}

/**
 * Whether a server's backups leave out the keys of names or registered services, and its configuration does not ask for
 * that. Tokens do not count, because an admin can create new ones.
 */
export const backupsLackData = ({ servers, leftOut }: BackupSchedule): boolean =>
  servers.some(({ peer, includes }) =>
    leftOut.some(
      (one) => one.peer === peer && one.kinds.some((kind) => kind !== 'tokens' && includes?.includes(kind) === false)
    )
  )

/**
 * Whether the `backup` alert should be raised: a backup is overdue, a run has failed, a target is damaged, or the
 * backups lack keys or services.
 */
export const backupsFail = (schedule: BackupSchedule): boolean =>
  schedule.isOverdue || schedule.failures.length + schedule.damage.length > 0 || backupsLackData(schedule)

const counted = (count: number, noun: string): string => `${count} ${noun}${count === 1 ? '' : 's'}`

function roughly(ms: number): string {
  const seconds = Math.max(0, Math.round(ms / 1000))
  if (seconds < 120) return `${seconds} s`
  if (seconds < 7200) return `${Math.floor(seconds / 60)} min`
  return seconds < 3 * 86_400 ? `${Math.floor(seconds / 3600)} h` : `${Math.floor(seconds / 86_400)} days`
}

/**
 * Describes the age of the last successful backup and any problems. The text begins in lower case and has no final full
 * stop.
 */
export function describeBackups(
  { intervalMs, good, failures: [failure], running, isOverdue, damage, leftOut }: BackupSchedule,
  nowMs: number,
  nameOf: (peer: PeerIdString) => string
): string {
  const age =
    good === undefined
      ? 'there is no good backup yet'
      : `the last good backup is ${roughly(nowMs - good.atMs)} old, made by ${nameOf(good.peer)}`
  const what = failure?.kind === 'prune' ? 'old backups were not removed' : 'the last run failed'
  return [
    age,
    ...(isOverdue ? [`a backup is due every ${roughly(intervalMs)}`] : []),
    ...(running === undefined ? [] : [`${nameOf(running)} is making a backup now`]),
    ...(failure === undefined ? [] : [`${what} on ${nameOf(failure.peer)}: ${failure.message}`]),
    ...damage.map(
      ({ peer, damagedFiles, affectedPins }) =>
        `${nameOf(peer)} has found ${counted(damagedFiles, 'damaged file')} in its target${affectedPins === 0 ? '' : `, and ${counted(affectedPins, 'pin')} that a backup cannot restore`}`
    ),
    ...leftOut.map(
      ({ peer, kinds }) =>
        `the backups of ${nameOf(peer)} leave out ${new Intl.ListFormat('en').format(kinds.map((kind) => contentNames[kind]))}`
    )
  ].join('; ')
}
