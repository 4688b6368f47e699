/**
 * Moves a folder, even to another file system, because `raft.data_folder` may be on a separate disk. Used to back up
 * old data (`cluster/bootstrap/back-up-data.ts`, `cluster/bootstrap/recover.ts`).
 */

import { cp, readdir, rename, rm } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { errorCode } from '@quorate/base'
import { exists, syncFile, syncFolder } from '@quorate/base/disk'

/**
 * Renames the folder if possible. Otherwise it copies the folder, syncs the copy, and then deletes the original. After
 * a crash, at least one of the two folders is complete.
 *
 * @param to - the new path, whose parent folder must exist. The path itself must not exist, unless an earlier call was
 *   interrupted
 */
export async function moveFolder(from: string, to: string): Promise<void> {
  try {
    await rename(from, to)
  } catch (error) {
    if (errorCode(error) !== 'EXDEV') throw error
    // If `to` exists, it is complete: an earlier move was interrupted before it deleted the original.
    if (!(await exists(to))) await copyFolder(from, to)
    await rm(from, { recursive: true })
  }
}

/** Copies a folder durably and atomically. */
async function copyFolder(from: string, to: string): Promise<void> {
  const partial = `${to}.partial`
  await rm(partial, { recursive: true, force: true })
  await cp(from, partial, { recursive: true, preserveTimestamps: true })
  await syncAll(partial)
  await rename(partial, to)
  await syncFolder(dirname(to))
}

/** Syncs a folder and everything in it. */
export async function syncAll(folder: string): Promise<void> {
  for (const entry of await readdir(folder, { withFileTypes: true })) {
    const path = join(folder, entry.name)
    if (entry.isDirectory()) await syncAll(path)
    else if (entry.isFile()) await syncFile(path)
  }
  await syncFolder(folder)
}
