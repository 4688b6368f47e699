/**
 * Removes the permissions of other system users from the data folder. Quorate creates the folder without such
 * permissions, but an operator, a package or a volume may have created it first. Called by `init.ts`, and by the daemon
 * at each start.
 *
 * A folder with the set-group-ID bit keeps its group permissions, because Kubernetes uses them to give a pod access to
 * a volume (`fsGroup`).
 */

import { chmod, stat } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { errorCode, errorMessage, type Logger } from '@quorate/base'
import { folderLayout } from './paths.ts'
import { namesIn } from './raft-folder.ts'

const GROUP = 0o070
const OTHERS = 0o007
const OTHERS_ENTER = 0o001
const SET_GROUP_ID = 0o2000
/** The sticky bit, which marks a folder that all users share, such as `/tmp`. Such a folder is never changed. */
const STICKY = 0o1000

/**
 * Restricts the permissions of a folder that is about to get its configuration. A folder that is accessible only to its
 * owner and its group is left unchanged.
 *
 * @param hasSocket - whether other users must be able to reach a Unix socket in the folder
 */
export async function closeNewFolder(folder: string, hasSocket: boolean): Promise<void> {
  const closed = (mode: number): number => {
    if (hasSocket) return OTHERS - OTHERS_ENTER
    return (mode & OTHERS) === 0 ? 0 : allButOwner(mode)
  }
  // This fails for the root folder of a volume, which belongs to another user. `closeStores` still protects the stores
  // in it.
  await removeBits(folder, closed).catch(() => undefined)
}

/**
 * Restricts the permissions of a peer's stores and their backups, and logs a warning for each store that cannot be
 * restricted. Other users can still traverse the data folder itself, because they may need a socket in it, or a file
 * that the operator has put there.
 */
export async function closeStores(folder: string, raftFolder: string, logger: Pick<Logger, 'warn'>): Promise<void> {
  await removeBits(folder, () => OTHERS - OTHERS_ENTER).catch(() => undefined)
  const { state, imports, tracker, libp2p, ipfs, sizes } = folderLayout(folder)
  const backups = (await namesIn(dirname(raftFolder)).catch(() => []))
    .filter((name) => name.startsWith(`${basename(raftFolder)}.old.`))
    .map((name) => join(dirname(raftFolder), name))
  for (const store of [state, raftFolder, ...backups, imports, `${imports}.old`, tracker, libp2p, ipfs, sizes]) {
    await removeBits(store, allButOwner).catch((error: unknown) => {
      if (errorCode(error) !== 'ENOENT')
        logger.warn({ folder: store, error: errorMessage(error) }, 'cannot close a folder to other users')
    })
  }
}

const allButOwner = (mode: number): number => ((mode & SET_GROUP_ID) === 0 ? GROUP + OTHERS : OTHERS)

async function removeBits(folder: string, bitsOf: (mode: number) => number): Promise<void> {
  const { mode } = await stat(folder)
  const bits = mode & bitsOf(mode)
  if (bits !== 0 && (mode & STICKY) === 0) await chmod(folder, mode & 0o7777 & ~bits)
}
