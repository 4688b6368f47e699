/** Lists the backups in a target (a backup folder or bucket) without writing anything. */

import { each } from '@quorate/base'
import { isDamage } from './errors.ts'
import { byCluster } from './format/generations.ts'
import { checkFormat, SMALL_FILES_AT_ONCE } from './format/layout.ts'
import { type BackupInfo, infoOf, listBackupIds, manifestPath, readManifest } from './format/manifest.ts'
import type { Target } from './ports.ts'

export interface BackupList {
  /** The finished backups, oldest first. */
  readonly backups: readonly BackupInfo[]
  /**
   * Maps each backup ID to the name of its cluster. The name is the cluster ID, with a suffix such as `/2` if an
   * earlier cluster had the same ID.
   */
  readonly clusters: ReadonlyMap<string, string>
  /** Backups whose manifest cannot be read. */
  readonly damaged: readonly { readonly id: string; readonly message: string }[]
}

/**
 * Checks the format of the target, and lists its backups.
 *
 * @throws {BackupError} `not-a-target` or `newer-format`
 */
export async function listBackups(target: Target, signal: AbortSignal): Promise<BackupList> {
  await checkFormat(target, signal)
  return await readBackups(target, signal)
}

/**
 * Lists the backups like `listBackups`, but skips the format check. It therefore works even if the target's marker file
 * is damaged.
 */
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
  // A manifest that could not be read may just have been removed by a concurrent prune. Report it as damaged only if it
  // is still listed.
  const left = damaged.length === 0 ? [] : await listBackupIds(target, signal)
  backups.sort((a, b) => a.timeMs - b.timeMs || a.id.localeCompare(b.id))
  return {
    backups,
    clusters: new Map([...byCluster(backups)].flatMap(([name, ofCluster]) => ofCluster.map(({ id }) => [id, name]))),
    damaged: damaged.filter(({ id }) => left.includes(id)).sort((a, b) => a.id.localeCompare(b.id))
  }
}
