/**
 * Moves old data to a backup before a peer starts with new data. The consensus data, the state and the tracker's
 * database all belong to one cluster, so they are moved together. Backups are named `raft.old.N`
 * (`node/data-folder/raft-folder.ts`). The oldest backup is deleted only when there would be more than
 * `backups_rotate`.
 */

import { mkdir, rename, rm } from 'node:fs/promises'
import { join } from 'node:path'
import type { Logger } from '@quorate/base'
import { exists } from '@quorate/base/disk'
import type { ServiceConfig } from '@quorate/config'
import { PROMISE_FILE, readGroup } from '../../node/data-folder/group-file.ts'
import { moveFolder } from '../../node/data-folder/move-folder.ts'
import { folderLayout } from '../../node/data-folder/paths.ts'
import { backUpRaft, backupFolder, namesIn } from '../../node/data-folder/raft-folder.ts'

/**
 * Moves the consensus data, the state and the tracker's database to a new backup.
 *
 * @returns the folder of the backup, or undefined if there was no data
 */
export async function backUpData(config: ServiceConfig, log?: Logger): Promise<string | undefined> {
  const raft = config.consensus.raft
  const backup = await backUpRaft(raft.dataFolder, raft.backupsRotate)
  if (backup === undefined) return await moveStrayData(config, log)
  await moveInto(backup, config)
  log?.info({ backup }, 'moved the old data to a backup')
  return backup
}

/**
 * Moves data of unknown origin to a backup. This is either consensus data that does not name its cluster, or a state
 * without consensus data. The latter remains after an interrupted move, or after `raft/` was deleted.
 */
export async function moveStrayData(config: ServiceConfig, log?: Logger): Promise<string | undefined> {
  const raft = config.consensus.raft
  const { state, tracker } = folderLayout(config.folder)
  if (!(await exists(state)) && !(await exists(tracker)) && (await isEmpty(raft.dataFolder))) return undefined
  await mkdir(raft.dataFolder, { recursive: true, mode: 0o700 })
  await moveInto(raft.dataFolder, config)
  const backup = await backUpRaft(raft.dataFolder, raft.backupsRotate)
  log?.warn({ backup }, 'found data that belongs to no known cluster, and moved it to a backup')
  return backup
}

/**
 * Restores the tracker's database, which lists the pins that this peer holds, from the latest backup if that backup
 * belongs to the same cluster. The peer can then remove the pins that were unpinned while it was not a member, which
 * would otherwise occupy its disk forever. The caller must have checked that the cluster was not rebuilt.
 */
export async function takeTrackerBack({ folder, consensus }: ServiceConfig, clusterId: string): Promise<void> {
  const { tracker } = folderLayout(folder)
  const backup = backupFolder(consensus.raft.dataFolder)
  const kept = join(backup, 'tracker')
  if ((await readGroup(backup))?.clusterId !== clusterId || (await exists(tracker)) || !(await exists(kept))) return
  await moveFolder(kept, tracker)
}

/**
 * Moves pins from `state import` to a backup when this peer joins a cluster, because they would otherwise replace the
 * pins of that cluster.
 */
export async function backUpImport(config: ServiceConfig, log: Logger): Promise<void> {
  const { imports } = folderLayout(config.folder)
  if (!(await exists(imports))) return
  const backup = `${imports}.old`
  await rm(backup, { recursive: true, force: true })
  await rename(imports, backup)
  log.warn(
    { backup },
    'the pins of `state import` are not used, because this peer joins a cluster that has its own pins. To replace those, run `state import` again'
  )
}

async function moveInto(backup: string, config: ServiceConfig): Promise<void> {
  const { state, tracker } = folderLayout(config.folder)
  if (await exists(state)) await moveFolder(state, join(backup, 'state'))
  if (await exists(tracker)) await moveFolder(tracker, join(backup, 'tracker'))
}

/**
 * Returns whether the Raft folder has no data to back up. `lost+found` is ignored, because a separate disk that is
 * mounted here always has one, and a mount point cannot be moved. A bootstrap promise is ignored too, because it must
 * stay with the new data.
 */
async function isEmpty(folder: string): Promise<boolean> {
  return (await namesIn(folder)).every((name) => name === 'lost+found' || name === PROMISE_FILE)
}
