/** The temporary data folder of `-dev`. It is removed when the node ends, or by the next such node if this one was killed. Called by `run.ts`. */

import { rmSync } from 'node:fs'
import { lstat, mkdir, mkdtemp, readdir, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { exists } from '@quorate/base/disk'
import { fileFault, StartError } from '@quorate/config/errors'
import { lockFolder } from '../../node/data-folder/folder-lock.ts'

const PREFIX = 'quorate-dev-'
/** A node locks its new folder within this time. */
const LOCK_WITHIN_MS = 60_000

export interface DevFolder extends Disposable {
  readonly path: string
}

/** @throws {StartError} if it cannot be created */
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
  // A third signal ends the process without an orderly shutdown.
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
    // A folder that a user gave such a name has other files.
    if ((await readdir(outer)).some((name) => name !== 'data' && name !== 'cluster.lock')) return
    const hasData = await exists(join(outer, 'data'))
    if (hasData ? !(await exists(join(outer, 'cluster.lock'))) : Date.now() - found.mtimeMs < LOCK_WITHIN_MS) return
    lockFolder(outer).release()
    await rm(outer, { recursive: true, force: true })
  } catch {
    // Its node still runs, or another node has just removed it.
  }
}
