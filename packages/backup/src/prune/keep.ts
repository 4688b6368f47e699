/** Chooses the backups that prune keeps. It is pure. */

import { BackupError } from '../errors.ts'
import { byCluster, type Dated } from '../format/generations.ts'
import { hasShrunk, isAhead } from '../format/manifest.ts'

/** A backup stays if any rule keeps it. Days, weeks and months are in UTC, and only those with a backup count. Zero is the same as no rule. */
export interface KeepRules {
  /** The newest so many. */
  readonly last?: number | undefined
  /** The newest of each of so many days. */
  readonly daily?: number | undefined
  /** A week begins on Monday. */
  readonly weekly?: number | undefined
  readonly monthly?: number | undefined
  /** A backup also stays for so many days if the next one has less than half of its pins or bytes. This alone is no rule. */
  readonly beforeLossDays?: number | undefined
}

type Period = Exclude<keyof KeepRules, 'beforeLossDays'>

const DAY_MS = 24 * 60 * 60 * 1000

const periods: Readonly<Record<Period, (backup: Dated) => number | string>> = {
  last: ({ id }) => id,
  daily: ({ timeMs }) => Math.floor(timeMs / DAY_MS),
  // The first of January 1970 was a Thursday.
  weekly: ({ timeMs }) => Math.floor((timeMs / DAY_MS + 3) / 7),
  monthly: ({ timeMs }) => new Date(timeMs).toISOString().slice(0, 7)
}
const names = Object.keys(periods) as Period[]

/** @throws {BackupError} `bad-request` */
export function checkRules(rules: KeepRules): void {
  for (const name of names) {
    const count = rules[name] ?? 0
    if (!Number.isSafeInteger(count) || count < 0)
      throw new BackupError(`cannot keep ${count} ${name} backups: that is no whole number from 0 on`, 'bad-request')
  }
}

/** A backup displaces only those of its own kind. So the rules keep the useful ones, however many worse ones follow. */
function kindOf(backup: Dated, nowMs: number): string {
  const { pinCount, bytes, isComplete } = backup
  const state = pinCount === 0 ? 'empty' : bytes === 0 ? 'without content' : 'with content'
  return `${state} ${isComplete} ${isAhead(backup, nowMs)}`
}

/**
 * Returns the IDs to keep. Without any rule, these are all. The rules apply to each cluster and each kind of backup separately.
 *
 * @param backups - the oldest first
 * @see docs/decisions/0050-backups-are-car-files.md
 */
export function chooseKept(backups: readonly Dated[], rules: KeepRules, nowMs: number = Date.now()): Set<string> {
  checkRules(rules)
  if (names.every((name) => (rules[name] ?? 0) === 0)) return new Set(backups.map(({ id }) => id))
  const kept = new Set<string>()
  for (const [cluster, ofCluster] of byCluster(backups, nowMs)) {
    // Only the first backup may show that this is another cluster than the one before with the same ID.
    if (cluster !== ofCluster[0]!.cluster) kept.add(ofCluster[0]!.id)
    // A backup that was made without the names must not displace the last copy of their keys.
    const withKeys = ofCluster.findLast(({ extraKinds }) => extraKinds?.includes('names'))
    if (withKeys !== undefined && ofCluster.at(-1)!.namesLeftOut !== undefined) kept.add(withKeys.id)
    for (const group of Map.groupBy(ofCluster, (backup) => kindOf(backup, nowMs)).values())
      for (const { id } of keptOfKind(group, rules, nowMs)) kept.add(id)
  }
  return kept
}

/** @param group - the backups of one cluster and kind, the oldest first */
function keptOfKind(group: readonly Dated[], rules: KeepRules, nowMs: number): Dated[] {
  const { beforeLossDays = 0 } = rules
  const byPeriod = names.flatMap((name) => {
    const newestOfPeriods = [...new Map(group.map((backup) => [periods[name](backup), backup])).values()]
    return newestOfPeriods.reverse().slice(0, rules[name] ?? 0)
  })
  const isBeforeLoss = (backup: Dated, at: number): boolean =>
    beforeLossDays > 0 && hasShrunk(backup, group[at + 1]!) && nowMs - backup.timeMs < beforeLossDays * DAY_MS
  return [...byPeriod, ...group.slice(0, -1).filter(isBeforeLoss)]
}
