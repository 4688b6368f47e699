/** Lists the backups of a target. It writes nothing. */

import { each } from '@quorate/base'
import { isDamage } from './errors.ts'
import { byCluster } from './format/generations.ts'
import { checkFormat, SMALL_FILES_AT_ONCE } from './format/layout.ts'
import { type BackupInfo, infoOf, listBackupIds, manifestPath, readManifest } from './format/manifest.ts'
import type { Target } from './ports.ts'

export interface BackupList {
  /** The finished backups, the oldest first. */
  readonly backups: readonly BackupInfo[]
  /** The name of the cluster of each backup, by the ID of the backup. It differs from `cluster` if several clusters have had that ID. */
  readonly clusters: ReadonlyMap<string, string>
  /** Backups whose manifest cannot be read. */
  readonly damaged: readonly { readonly id: string; readonly message: string }[]
}

/** @throws {BackupError} `not-a-target` or `newer-format` */
export async function listBackups(target: Target, signal: AbortSignal): Promise<BackupList> {
  await checkFormat(target, signal)
  return await readBackups(target, signal)
}

/** Like `listBackups`, also if the file that marks the target is damaged. */
export async function readBackups(target: Target, signal: AbortSignal): Promise<BackupList> {
  const backups: BackupInfo[] = []
  const damaged: { id: string; message: string }[] = []
  await each(await listBackupIds(target, signal), SMALL_FILES_AT_ONCE, async (id) => {
    try {
      backups.push(infoOf(await readManifest(target, manifestPath(id), signal)))
    } catch (error) {
      if (!isDamage(error)) throw error
      damaged.push({ id, message: error.message })
    }
  })
  // A prune may have removed a backup meanwhile.
  const left = damaged.length === 0 ? [] : await listBackupIds(target, signal)
  backups.sort((a, b) => a.timeMs - b.timeMs || a.id.localeCompare(b.id))
  return {
    backups,
    clusters: new Map([...byCluster(backups)].flatMap(([name, ofCluster]) => ofCluster.map(({ id }) => [id, name]))),
    damaged: damaged.filter(({ id }) => left.includes(id)).sort((a, b) => a.id.localeCompare(b.id))
  }
}
