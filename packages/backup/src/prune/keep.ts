/** Chooses the backups that prune keeps. It is pure. */

import { BackupError } from '../errors.ts'
import type { BackupInfo } from '../format/manifest.ts'

/** A backup stays if any rule keeps it. Days, weeks and months are in UTC, and only those with a backup count. Zero is the same as no rule. */
export interface KeepRules {
  /** The newest so many. */
  readonly last?: number | undefined
  /** The newest of each of so many days. */
  readonly daily?: number | undefined
  /** A week begins on Monday. */
  readonly weekly?: number | undefined
  readonly monthly?: number | undefined
}

type Dated = Pick<BackupInfo, 'id' | 'timeMs' | 'isComplete' | 'cluster'>

const DAY_MS = 24 * 60 * 60 * 1000

const periods: Readonly<Record<keyof KeepRules, (backup: Dated) => number | string>> = {
  last: ({ id }) => id,
  daily: ({ timeMs }) => Math.floor(timeMs / DAY_MS),
  // The first of January 1970 was a Thursday.
  weekly: ({ timeMs }) => Math.floor((timeMs / DAY_MS + 3) / 7),
  monthly: ({ timeMs }) => new Date(timeMs).toISOString().slice(0, 7)
}
const names = Object.keys(periods) as (keyof KeepRules)[]

/** @throws {BackupError} `bad-request` */
export function checkRules(rules: KeepRules): void {
  for (const name of names) {
    const count = rules[name] ?? 0
    if (!Number.isSafeInteger(count) || count < 0)
      throw new BackupError(`cannot keep ${count} ${name} backups: that is no whole number from 0 on`, 'bad-request')
  }
}

/**
 * Returns the IDs to keep. Without any rule, these are all.
 *
 * The rules apply to each cluster separately, so that the backups of a new, empty cluster do not displace those of the lost one. They count complete
 * backups, so that an incomplete one never displaces them. Those that are newer than the last complete one are counted by themselves.
 *
 * @param backups - the oldest first
 */
export function chooseKept(backups: readonly Dated[], rules: KeepRules): Set<string> {
  checkRules(rules)
  if (names.every((name) => (rules[name] ?? 0) === 0)) return new Set(backups.map(({ id }) => id))
  const kept = new Set<string>()
  for (const ofCluster of Map.groupBy(backups, ({ cluster }) => cluster).values()) {
    const complete = ofCluster.filter(({ isComplete }) => isComplete)
    const since = ofCluster.slice(ofCluster.findLastIndex(({ isComplete }) => isComplete) + 1)
    for (const name of names) {
      for (const group of [complete, since]) {
        const newestOfPeriods = [...new Map(group.map((backup) => [periods[name](backup), backup.id])).values()]
        for (const id of newestOfPeriods.reverse().slice(0, rules[name] ?? 0)) kept.add(id)
      }
    }
  }
  return kept
}
