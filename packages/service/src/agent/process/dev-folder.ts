/**
 * Manages the temporary data folder of `-dev`. The folder is removed when the node ends. If the node was killed, the
 * next `-dev` node removes it. Called by `run.ts`.
 */

import { rmSync } from 'node:fs'
import { lstat, mkdir, mkdtemp, readdir, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { exists } from '@quorate/base/disk'
import { fileFault, StartError } from '@quorate/config/errors'
import { lockFolder } from '../../node/data-folder/folder-lock.ts'

const PREFIX = 'quorate-dev-'
/** Time that a node is given to lock its new folder. Until then, a folder without data is not considered abandoned. */
const LOCK_WITHIN_MS = 60_000

export interface DevFolder extends Disposable {
  readonly path: string
}

/**
 * Creates a temporary data folder, and removes the folders that killed nodes have left behind.
 *
 * @throws {StartError} if the folder cannot be created
 */
export async function openDevFolder(parent = tmpdir()): Promise<DevFolder> {
  const outer = await mkdtemp(join(parent, PREFIX)).catch((error: unknown) => {
    throw new StartError(
      `cannot create a temporary folder in ${parent}: ${fileFault(error)}. Set TMPDIR to another folder`,
      { cause: error }
    )
  })
  const lock = lockFolder(outer)
  const remove = (): void => {
    process.off('exit', remove)
    lock.release()
    rmSync(outer, { recursive: true, force: true, maxRetries: 3 })
  }
  // The folder must also be removed when a third stop signal ends the process without an orderly shutdown.
  process.on('exit', remove)
  const path = join(outer, 'data')
  await mkdir(path, { mode: 0o700 })
  const names = await readdir(parent).catch(() => [])
  for (const name of names.filter((one) => one.startsWith(PREFIX) && one.length === PREFIX.length + 6))
    await removeIfAbandoned(join(parent, name))
  return { path, [Symbol.dispose]: remove }
}

async function removeIfAbandoned(outer: string): Promise<void> {
  try {
    const found = await lstat(outer)
    if (!found.isDirectory() || found.uid !== (process.getuid?.() ?? found.uid)) return
    // Other files indicate that a user created this folder with a matching name, so it must not be removed.
    if ((await readdir(outer)).some((name) => name !== 'data' && name !== 'cluster.lock')) return
    const hasData = await exists(join(outer, 'data'))
    if (hasData ? !(await exists(join(outer, 'cluster.lock'))) : Date.now() - found.mtimeMs < LOCK_WITHIN_MS) return
    lockFolder(outer).release()
    await rm(outer, { recursive: true, force: true })
  } catch {
    // The folder's node is still running, or another node has just removed the folder.
  }
}
