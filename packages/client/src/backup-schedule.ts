/** The state of the scheduled backups, which the servers publish as a metric. The alerts, Prometheus, `doctor` and the web page all judge it here. */

import type { PeerIdString, PeerMetric } from './api/index.ts'

/** The name for `QuorateClient.metrics`. No server has this metric in a cluster that never had a schedule. */
export const backupsMetric = 'backups'

/**
 * - `target`: the target cannot be opened, read or written.
 * - `content`: the backup was written, but the cluster lacks some of the content.
 * - `prune`: the backup is good, but old ones were not removed. That includes a target that is damaged or cannot be verified.
 * - `run`: any other cause.
 */
export type BackupFailureKind = 'target' | 'content' | 'prune' | 'run'

export interface BackupFailure {
  readonly kind: BackupFailureKind
  /** It names neither the target nor a secret. */
  readonly message: string
  readonly atMs: number
  /** The failed runs of this server since the last good backup. 0 after a restart, which may have removed the cause. */
  readonly count: number
}

/** What a restore needs besides pins and content. Each has a key `with_…` in the section `backup`. */
export type BackupContent = 'names' | 'services' | 'tokens'

/** What a run has found in its target. */
export interface BackupVerification {
  /** Random, and the same for all servers that share the target. */
  readonly targetId: string
  readonly atMs: number
  readonly damagedFiles: number
  /** The pins that some backup cannot restore. */
  readonly affectedPins: number
  /** The files that this run could not read, because they are in cold storage. */
  readonly coldFiles: number
}

/** What one server says about its schedule. The other servers repeat it. Times are milliseconds since the Unix epoch. */
export interface BackupRecord {
  readonly peer: PeerIdString
  /** The time of its last change, raised if necessary so that it grows. Of two records of a server, the higher version counts. */
  readonly version: number
  /** 0 if the server has no schedule any more. */
  readonly intervalMs: number
  /** When the server got this schedule. */
  readonly sinceMs: number
  readonly isRunning: boolean
  /** When its last good backup began, and so how recent its pins are. */
  readonly goodAtMs?: number
  /** Of its last run. */
  readonly failure?: BackupFailure
  /** What its section includes. Servers before release 0.9.0 set neither this field nor the following ones, but they repeat them. */
  readonly includes?: readonly BackupContent[]
  /** What its last good backup includes. */
  readonly saved?: readonly BackupContent[]
  /** What the cluster has. */
  readonly needed?: readonly BackupContent[]
  readonly verified?: BackupVerification
}

export interface BackupSchedule {
  /** The servers that have a schedule, also those that are down. */
  readonly servers: readonly BackupRecord[]
  /** The shortest of their intervals. */
  readonly intervalMs: number
  readonly good: { readonly peer: PeerIdString; readonly atMs: number } | undefined
  /** Since the last good backup, the latest first. */
  readonly failures: readonly (BackupFailure & { readonly peer: PeerIdString })[]
  /** The server that makes a backup now. */
  readonly running: PeerIdString | undefined
  /** There has been no good backup for two intervals and a minute, and the first one is not in progress. */
  readonly isOverdue: boolean
  /** The latest verification of each target, if it has found damage. */
  readonly damage?: readonly (BackupVerification & { readonly peer: PeerIdString })[]
  /** What the cluster has and the backups of a server lack. */
  readonly leftOut?: readonly { readonly peer: PeerIdString; readonly kinds: readonly BackupContent[] }[]
}

/** A time that is further in the future comes from a wrong clock, and would stop the schedule. */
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
  [record.includes, record.saved, record.needed].every((kinds) => kinds === undefined || Array.isArray(kinds))

function recordsOf(value: string): readonly BackupRecord[] {
  try {
    return (JSON.parse(value) as Partial<BackupRecord>[]).filter(isRecord)
  } catch {
    return []
  }
}

/** The latest record of each server, sorted by peer ID. Only a server itself can say that it runs, because the others repeat it after it has failed. */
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

/** @param metrics - the values of {@link backupsMetric} that have not expired. @returns undefined if no server has a schedule */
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

function damageOf(servers: readonly BackupRecord[]): NonNullable<BackupSchedule['damage']> {
  const all = servers.flatMap(({ peer, verified }) => (verified === undefined ? [] : [{ ...verified, peer }]))
  const latest = new Map(all.sort((a, b) => a.atMs - b.atMs).map((verified) => [verified.targetId, verified]))
  return [...latest.values()].filter(({ damagedFiles, affectedPins }) => damagedFiles + affectedPins > 0)
}

const contentNames: Readonly<Record<BackupContent, string>> = {
  names: 'the names with their keys',
  services: 'the registered services',
  tokens: 'the access tokens'
}

/** @param maker - of the last good backup. Only a run finds the registered services, so the others may not know of them */
function leftOutOf(
  servers: readonly BackupRecord[],
  maker: PeerIdString | undefined
): NonNullable<BackupSchedule['leftOut']> {
  const known = servers.find(({ peer }) => peer === maker)?.needed ?? []
  return servers.flatMap(({ peer, includes, saved, needed = [] }) => {
    const isSaved = (kind: BackupContent): boolean =>
      includes?.includes(kind) !== false && (peer !== maker || saved?.includes(kind) !== false)
    const kinds = (Object.keys(contentNames) as BackupContent[]).filter(
      (kind) => [...needed, ...known].includes(kind) && !isSaved(kind)
    )
    return kinds.length === 0 ? [] : [{ peer, kinds }]
  })
}

/** Whether the alert `backup` is raised. */
export const backupsFail = ({ isOverdue, failures, damage = [] }: BackupSchedule): boolean =>
  isOverdue || failures.length + damage.length > 0

const counted = (count: number, noun: string): string => `${count} ${noun}${count === 1 ? '' : 's'}`

function roughly(ms: number): string {
  const seconds = Math.max(0, Math.round(ms / 1000))
  if (seconds < 120) return `${seconds} s`
  if (seconds < 7200) return `${Math.floor(seconds / 60)} min`
  return seconds < 3 * 86_400 ? `${Math.floor(seconds / 3600)} h` : `${Math.floor(seconds / 86_400)} days`
}

/** Says how old the last good backup is, and what is wrong. It begins in lower case and has no full stop. */
export function describeBackups(
  { intervalMs, good, failures: [failure], running, isOverdue, damage = [], leftOut = [] }: BackupSchedule,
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
    ...(isOverdue ? [`one is due every ${roughly(intervalMs)}`] : []),
    ...(running === undefined ? [] : [`${nameOf(running)} is making one`]),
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
