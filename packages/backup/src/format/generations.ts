/**
 * Tells the clusters of a target apart. Their IDs are not enough: a cluster that is formed again from the same `init_peerset` has the ID of the lost one.
 * Its log begins again, so its first backup has a lower index than the backup before.
 */

import { type BackupInfo, isAhead } from './manifest.ts'

export type Dated = Pick<
  BackupInfo,
  'id' | 'timeMs' | 'isComplete' | 'cluster' | 'index' | 'pinCount' | 'bytes' | 'namesLeftOut'
> &
  Partial<Pick<BackupInfo, 'extraKinds'>>

/**
 * @param backups - the oldest first
 * @returns the backups of each cluster in that order, by its name: its ID, with `/2`, `/3` and so on for later clusters with the same ID
 */
export function byCluster<T extends Dated>(backups: readonly T[], nowMs: number = Date.now()): Map<string, T[]> {
  const latest = new Map<string, { backup: T; generation: number }>()
  return Map.groupBy(backups, (backup) => {
    const before = latest.get(backup.cluster)
    const isNew = before === undefined || (!isAhead(backup, nowMs) && beginsAgain(before.backup, backup))
    const generation = (before?.generation ?? 0) + (isNew ? 1 : 0)
    latest.set(backup.cluster, { backup, generation })
    return generation === 1 ? backup.cluster : `${backup.cluster}/${generation}`
  })
}

/** Two backups that run at the same time may be out of order. That makes no difference if they have the same content. */
function beginsAgain(earlier: Dated, later: Dated): boolean {
  if (later.pinCount !== earlier.pinCount) return later.index <= earlier.index
  return later.index < earlier.index && later.bytes !== earlier.bytes
}
