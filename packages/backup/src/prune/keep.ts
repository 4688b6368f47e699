/** Applies the retention rules that decide which backups a prune keeps. This module does no I/O. */

import { BackupError } from '../errors.ts'
import { type BackupSummary, byCluster } from '../format/generations.ts'
import { hasShrunk, isAhead } from '../format/manifest.ts'

/**
 * Retention rules. A backup is kept if any rule selects it. Days, weeks and months are in UTC, and periods without a
 * backup are not counted. A value of 0 disables a rule.
 */
export interface KeepRules {
  /** Keep this many of the newest backups. */
  readonly last?: number | undefined
  /** Keep the newest backup of each day, for this many days. */
  readonly daily?: number | undefined
  /** Keep the newest backup of each week, for this many weeks. A week begins on Monday. */
  readonly weekly?: number | undefined
  readonly monthly?: number | undefined
  /**
   * Guards against a mass deletion of pins: if the next backup has less than half of a backup's pins or bytes, keep the
   * larger backup until it is this many days old. This setting only adds to the other rules. If it is the only one set,
   * all backups are kept.
   */
  readonly beforeLossDays?: number | undefined
}

type Period = Exclude<keyof KeepRules, 'beforeLossDays'>

const DAY_MS = 24 * 60 * 60 * 1000

const periods: Readonly<Record<Period, (backup: BackupSummary) => number | string>> = {
  last: ({ id }) => id,
  daily: ({ timeMs }) => Math.floor(timeMs / DAY_MS),
  // 1 January 1970 was a Thursday, so adding 3 days makes weeks begin on Monday.
  weekly: ({ timeMs }) => Math.floor((timeMs / DAY_MS + 3) / 7),
  monthly: ({ timeMs }) => new Date(timeMs).toISOString().slice(0, 7)
}
const names = Object.keys(periods) as Period[]

/**
 * Validates the retention rules.
 *
 * @throws {BackupError} `bad-request` if a count is not a non-negative integer
 */
export function checkRules(rules: KeepRules): void {
  for (const name of names) {
    const count = rules[name] ?? 0
    if (!Number.isSafeInteger(count) || count < 0)
      throw new BackupError(`cannot keep ${count} ${name} backups: that is no whole number from 0 on`, 'bad-request')
  }
}

/**
 * Classifies a backup by whether it has pins, has content, is complete, and is dated in the future. The rules are
 * applied to each kind separately, so that a run of empty or incomplete backups cannot push out the good ones.
 */
function kindOf(backup: BackupSummary, nowMs: number): string {
  const { pinCount, bytes, isComplete } = backup
  const state = pinCount === 0 ? 'empty' : bytes === 0 ? 'without content' : 'with content'
  return `${state} ${isComplete} ${isAhead(backup, nowMs)}`
}

/**
 * Returns the IDs of the backups to keep. If no rule is set, all backups are kept. The rules apply separately to each
 * cluster and to each kind of backup (see `kindOf`).
 *
 * @param backups - sorted oldest first
 * @see docs/decisions/0050-backups-are-car-files.md
 */
export function chooseKept(
  backups: readonly BackupSummary[],
  rules: KeepRules,
  nowMs: number = Date.now()
): Set<string> {
  checkRules(rules)
  if (names.every((name) => (rules[name] ?? 0) === 0)) return new Set(backups.map(({ id }) => id))
  const kept = new Set<string>()
  for (const [cluster, ofCluster] of byCluster(backups, nowMs)) {
    // Keep the first backup of a cluster that has the same ID as an earlier cluster. Its lower log index may be the
    // only evidence that these are two different clusters.
    if (cluster !== ofCluster[0]!.cluster) kept.add(ofCluster[0]!.id)
    // If the newest backup was made without the IPNS names, keep the last backup that has their private keys.
    const withKeys = ofCluster.findLast(({ extraKinds }) => extraKinds?.includes('names'))
    if (withKeys !== undefined && ofCluster.at(-1)!.namesLeftOut !== undefined) kept.add(withKeys.id)
    for (const group of Map.groupBy(ofCluster, (backup) => kindOf(backup, nowMs)).values())
      for (const { id } of keptOfKind(group, rules, nowMs)) kept.add(id)
  }
  return kept
}

/**
 * Applies the rules to one group of backups, and returns the backups to keep.
 *
 * @param group - the backups of one cluster and one kind, oldest first
 */
function keptOfKind(group: readonly BackupSummary[], rules: KeepRules, nowMs: number): BackupSummary[] {
  const { beforeLossDays = 0 } = rules
  const byPeriod = names.flatMap((name) => {
    const newestOfPeriods = [...new Map(group.map((backup) => [periods[name](backup), backup])).values()]
    return newestOfPeriods.reverse().slice(0, rules[name] ?? 0)
  })
  const isBeforeLoss = (backup: BackupSummary, at: number): boolean =>
    beforeLossDays > 0 && hasShrunk(backup, group[at + 1]!) && nowMs - backup.timeMs < beforeLossDays * DAY_MS
  return [...byPeriod, ...group.slice(0, -1).filter(isBeforeLoss)]
}
