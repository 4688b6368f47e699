/**
 * Groups the backups in one folder or bucket by the cluster that they come from.
 *
 * The cluster ID is not enough for this. A cluster that is bootstrapped again from the same `init_peerset` has the same
 * ID as the lost cluster. Its log starts from the beginning, though, so its first backup has a lower log index than the
 * previous backup.
 */

import { type BackupInfo, isAhead } from './manifest.ts'

export type BackupSummary = Pick<
  BackupInfo,
  'id' | 'timeMs' | 'isComplete' | 'cluster' | 'index' | 'pinCount' | 'bytes' | 'namesLeftOut'
> &
  Partial<Pick<BackupInfo, 'extraKinds'>>

/**
 * Groups backups by cluster.
 *
 * @param backups - sorted oldest first
 * @returns each cluster's backups in the same order, keyed by the cluster's name. The name is the cluster ID, followed
 *   by `/2`, `/3` and so on for later clusters with the same ID
 */
export function byCluster<T extends BackupSummary>(
  backups: readonly T[],
  nowMs: number = Date.now()
): Map<string, T[]> {
  const latest = new Map<string, { backup: T; generation: number }>()
  return Map.groupBy(backups, (backup) => {
    const before = latest.get(backup.cluster)
    const isNew = before === undefined || (!isAhead(backup, nowMs) && beginsAgain(before.backup, backup))
    const generation = (before?.generation ?? 0) + (isNew ? 1 : 0)
    latest.set(backup.cluster, { backup, generation })
    return generation === 1 ? backup.cluster : `${backup.cluster}/${generation}`
  })
}

/**
 * True if the later backup comes from a cluster whose log has started again. Two concurrent backups of one cluster may
 * be out of order, so a lower log index is ignored if both have the same number of pins and bytes.
 */
function beginsAgain(earlier: BackupSummary, later: BackupSummary): boolean {
  if (later.pinCount !== earlier.pinCount) return later.index <= earlier.index
  return later.index < earlier.index && later.bytes !== earlier.bytes
}
