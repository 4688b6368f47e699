/**
 * Replaces a file atomically: writes a temporary file, syncs it, renames it, and syncs the folder. After a crash there is either the old
 * file or the new one. Used for all files in `config/`, and for the small files of `agent/` and `members/`.
 */

import { randomBytes } from 'node:crypto'
import { open, realpath, rename, rm, stat } from 'node:fs/promises'
import { dirname } from 'node:path'
import { withRoom } from './folder-reserve.ts'
import { syncFolder } from './operating-system.ts'

/**
 * @param path if this is a symbolic link, its target is replaced and the link stays
 * @param options.mode permissions of the file; secrets have 0600
 * @param options.keepMode keep the permissions of an existing file
 */
export async function replaceFile(
  path: string,
  content: string | Uint8Array,
  options: { readonly mode: number; readonly keepMode?: boolean }
): Promise<void> {
  const present = await stat(path).catch(missingIsUndefined)
  const file = present === undefined ? path : await realpath(path)
  const mode = present !== undefined && options.keepMode === true ? present.mode & 0o777 : options.mode
  await withRoom(path, Buffer.byteLength(content), async () => {
    await writeAndRename(file, content, mode, present !== undefined)
    await syncFolder(dirname(file))
  })
}

async function writeAndRename(
  file: string,
  content: string | Uint8Array,
  mode: number,
  exists: boolean
): Promise<void> {
  // In the same folder, because a rename cannot cross file systems. The random name keeps concurrent writers apart.
  const temporary = `${file}.${randomBytes(6).toString('hex')}.tmp`
  try {
    const handle = await open(temporary, 'wx', mode)
    try {
      // The umask may have removed permissions from the mode given to `open`.
      if (exists) await handle.chmod(mode)
      await handle.writeFile(content)
      await handle.sync()
    } finally {
      await handle.close()
    }
    await rename(temporary, file)
  } catch (error) {
    await rm(temporary, { force: true })
    throw error
  }
}

function missingIsUndefined(error: unknown): undefined {
  if (error instanceof Error && 'code' in error && error.code === 'ENOENT') return undefined
  throw error
}
