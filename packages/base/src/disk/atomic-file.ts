/**
 * `writeFileAtomically` for a file that an operator may also handle. It follows a symbolic link, sets permissions, allows concurrent writers, leaves no
 * temporary file after a failure, and uses the reserve of the folder if the disk is full.
 */

import { randomBytes } from 'node:crypto'
import { realpath, rm, stat } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { type FileSystem, fileSystemOf, writeFileAtomically } from './file-system.ts'
import { withRoom } from './folder-reserve.ts'
import { thisSystem } from './operating-system.ts'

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
  const fileSystem = creatingWith(mode, present !== undefined)
  const [folder, name, bytes] = [dirname(file), basename(file), Buffer.from(content)]
  await withRoom(path, bytes.length, async () => {
    // The random name keeps concurrent writers apart.
    const temporaryName = `${name}.${randomBytes(6).toString('hex')}.tmp`
    try {
      await writeFileAtomically(fileSystem, folder, name, bytes, temporaryName)
    } catch (error) {
      await rm(join(folder, temporaryName), { force: true })
      throw error
    }
  })
}

/** The machine's file system, with these permissions for new files. */
const creatingWith = (mode: number, ignoresUmask: boolean): FileSystem =>
  fileSystemOf({
    ...thisSystem,
    async open(path, flags, modeOfNewFile) {
      // A folder is opened without a mode, to sync it.
      if (modeOfNewFile === undefined) return thisSystem.open(path, flags)
      const handle = await thisSystem.open(path, flags, mode)
      try {
        if (ignoresUmask) await handle.chmod(mode)
        return handle
      } catch (error) {
        await handle.close()
        throw error
      }
    }
  })

function missingIsUndefined(error: unknown): undefined {
  if (error instanceof Error && 'code' in error && error.code === 'ENOENT') return undefined
  throw error
}
