/**
 * Atomically replaces a file that an operator may also manage by hand. In addition to what `writeFileAtomically` does,
 * it follows a symbolic link, sets permissions, allows concurrent writers, and removes its temporary file after a
 * failure. If the disk is full, it uses the folder's reserved space (see `folder-reserve.ts`).
 */

import { randomBytes } from 'node:crypto'
import type { Stats } from 'node:fs'
import { realpath, rm, stat } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { fallbackOn } from '../thrown.ts'
import { type FileSystem, fileSystemOf, writeFileAtomically } from './file-system.ts'
import { withRoom } from './folder-reserve.ts'
import { thisSystem } from './operating-system.ts'

/**
 * Creates or atomically replaces a file.
 *
 * @param path if this is a symbolic link, its target is replaced and the link is kept
 * @param options.mode the permissions of the file, which are 0600 for secrets
 * @param options.keepMode whether an existing file keeps its permissions
 * @param options.keepOwner whether an existing file keeps its user and group. If it cannot, it is not replaced
 */
export async function replaceFile(
  path: string,
  content: string | Uint8Array,
  options: { readonly mode: number; readonly keepMode?: boolean; readonly keepOwner?: boolean }
): Promise<void> {
  const present = await stat(path).catch(fallbackOn('ENOENT'))
  const file = present === undefined ? path : await realpath(path)
  const mode = present !== undefined && options.keepMode === true ? present.mode & 0o777 : options.mode
  const fileSystem = creatingWith(mode, present !== undefined, options.keepOwner === true ? present : undefined)
  const [folder, name, bytes] = [dirname(file), basename(file), Buffer.from(content)]
  await withRoom(path, bytes.length, async () => {
    // The name is random so that concurrent writers do not use the same temporary file.
    const temporaryName = `${name}.${randomBytes(6).toString('hex')}.tmp`
    try {
      await writeFileAtomically(fileSystem, folder, name, bytes, temporaryName)
    } catch (error) {
      await rm(join(folder, temporaryName), { force: true })
      throw error
    }
  })
}

/** Returns the real file system, changed so that it creates files with the permissions `mode`, and for `owner`. */
const creatingWith = (mode: number, ignoresUmask: boolean, owner: Stats | undefined): FileSystem =>
  fileSystemOf({
    ...thisSystem,
    async open(path, flags, modeOfNewFile) {
      // A call without a mode opens a folder in order to sync it, and creates no file.
      if (modeOfNewFile === undefined) return thisSystem.open(path, flags)
      const handle = await thisSystem.open(path, flags, mode)
      try {
        // The group does not matter if it has no permissions, and the owner of a file is not always a member of it.
        if (owner !== undefined && (owner.uid !== process.getuid?.() || (mode & 0o070) !== 0))
          await handle.chown(owner.uid, owner.gid)
        if (ignoresUmask) await handle.chmod(mode)
        return handle
      } catch (error) {
        await handle.close()
        throw error
      }
    }
  })
