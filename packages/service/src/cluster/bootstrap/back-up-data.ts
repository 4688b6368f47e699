/**
 * Moves old data to a backup before a peer starts with new data. Consensus data, state and tracker belong to one cluster and move together.
 * Backups are named `raft.old.N` (`node/data-folder/raft-folder.ts`); only the oldest ones beyond `backups_rotate` are deleted.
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

/** @returns the folder of the backup; undefined if there was no data */
export async function backUpData(config: ServiceConfig, log?: Logger): Promise<string | undefined> {
  const raft = config.consensus.raft
  const backup = await backUpRaft(raft.dataFolder, raft.backupsRotate)
  if (backup === undefined) return await moveStrayData(config, log)
  await moveInto(backup, config)
  log?.info({ backup }, 'moved the old data to a backup')
  return backup
}

/**
 * Moves data of unknown origin to a backup: a state without consensus data, left by an interrupted move or after `raft/` was deleted, or
 * consensus data that does not name its cluster.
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
 * Takes the list of pins that this peer holds from the latest backup, if it is that of the same cluster. So the peer removes those that were unpinned
 * while it was not a member, and they do not use its disk forever. The caller has checked that the cluster was not rebuilt.
 */
export async function takeTrackerBack({ folder, consensus }: ServiceConfig, clusterId: string): Promise<void> {
  const { tracker } = folderLayout(folder)
  const backup = backupFolder(consensus.raft.dataFolder)
  const kept = join(backup, 'tracker')
  if ((await readGroup(backup))?.clusterId !== clusterId || (await exists(tracker)) || !(await exists(kept))) return
  await moveFolder(kept, tracker)
}

/** Moves pins of `state import` to a backup when this peer joins a cluster, because they would replace the pins of that cluster. */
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

/** A disk of its own, mounted here, has a `lost+found` from the beginning, and cannot be moved. A promise is kept with the new data. */
async function isEmpty(folder: string): Promise<boolean> {
  return (await namesIn(folder)).every((name) => name === 'lost+found' || name === PROMISE_FILE)
}
