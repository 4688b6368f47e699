/**
 * Checks the folder with the consensus data, and backs it up by renaming it. The daemon uses this before it opens the
 * log, after a confirmed join, and when this peer was removed. The contents of the folder are read and written by
 * `@quorate/raft`.
 *
 * IPFS Cluster deletes the folder if it has no snapshot yet, which loses the log. Quorate always renames it.
 */

import { readdir, rename, rm } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { fallbackOn } from '@quorate/base'
import { syncFolder } from '@quorate/base/disk'
import { ConfigFolderError } from '@quorate/config/errors'

/**
 * Returns whether the folder contains Raft data of IPFS Cluster. That is either its log (`raft.db`) or only a snapshot,
 * which is what its command `state import` leaves.
 */
export async function isIpfsClusterRaft(dataFolder: string): Promise<boolean> {
  if ((await namesIn(dataFolder)).includes('raft.db')) return true
  const snapshots = join(dataFolder, 'snapshots')
  for (const name of await namesIn(snapshots))
    if ((await namesIn(join(snapshots, name))).includes('state.bin')) return true
  return false
}

/**
 * Rejects a folder with the data of IPFS Cluster. Quorate cannot read its log, and must not treat the folder as empty.
 *
 * @throws {ConfigFolderError} `FOREIGN_RAFT_DATA`, with the advice to migrate
 */
export async function refuseForeignRaft(dataFolder: string): Promise<void> {
  if (!(await isIpfsClusterRaft(dataFolder))) return
  throw new ConfigFolderError(
    'FOREIGN_RAFT_DATA',
    `cannot use the consensus data in ${dataFolder}: it is that of ipfs-cluster-service, whose log Quorate does not read. ` +
      'To take it over with its ID, its pins and its Kubo, run `quorate-service migrate` with the same folder while ipfs-cluster-service is running. ' +
      'It shows its plan first'
  )
}

/** Returns the path of a backup of the Raft folder. Backup number 0 is the newest. */
export const backupFolder = (dataFolder: string, number = 0): string => `${dataFolder}.old.${number}`

/**
 * Renames the folder to `<folder>.old.0`. Older backups are renumbered first: `.old.0` becomes `.old.1`, and so on. If
 * there are already `backupsRotate` backups, the oldest is deleted.
 *
 * A crash loses no data. It may leave a gap in the numbers, which the next call closes.
 *
 * @param backupsRotate - how many backups to keep, at least 1
 * @returns the path of the backup, or undefined if there was nothing to back up
 */
export async function backUpRaft(dataFolder: string, backupsRotate: number): Promise<string | undefined> {
  const names = await namesIn(dataFolder)
  if (names.length === 0) return undefined
  // The ballast file only reserves disk space for the log (`openDiskReserve`), so a backup does not need it.
  await rm(join(dataFolder, 'ballast'), { force: true })
  const backup = (number: number): string => backupFolder(dataFolder, number)
  const taken = new Set((await namesIn(dirname(dataFolder))).map((name) => join(dirname(dataFolder), name)))
  let free = 0
  while (free < backupsRotate && taken.has(backup(free))) free++
  if (free === backupsRotate) {
    free = backupsRotate - 1
    await rm(backup(free), { recursive: true, force: true })
  }
  for (let number = free; number > 0; number--) await rename(backup(number - 1), backup(number))
  await rename(dataFolder, backup(0))
  await syncFolder(dirname(dataFolder))
  return backup(0)
}

/** Lists the names in a folder. A missing folder is treated as empty. */
export async function namesIn(folder: string): Promise<readonly string[]> {
  return await readdir(folder).catch(fallbackOn('ENOENT', []))
}
