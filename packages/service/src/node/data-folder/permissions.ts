/**
 * Closes the data folder to other users of the machine. Quorate creates it that way, but an operator, a package or a volume may have made it first.
 * Called by `init.ts`, and by the daemon at each start.
 *
 * A folder with the set-group-ID bit stays open to its group, because that is how `fsGroup` of Kubernetes gives a volume to a pod.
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
/** Marks a folder that all users share, such as `/tmp`. */
const STICKY = 0o1000

/**
 * For a folder that gets its configuration. One that its owner has opened only to a group stays as it is.
 *
 * @param hasSocket - whether other users must be able to reach a Unix socket in it
 */
export async function closeNewFolder(folder: string, hasSocket: boolean): Promise<void> {
  const closed = (mode: number): number => {
    if (hasSocket) return OTHERS - OTHERS_ENTER
    return (mode & OTHERS) === 0 ? 0 : allButOwner(mode)
  }
  // The root of a volume belongs to another user. `closeStores` protects what is in it.
  await removeBits(folder, closed).catch(() => undefined)
}

/**
 * Closes the stores of a peer and their backups, and warns of those that stay open. Others can still pass through the data folder itself, because they
 * may use a socket or a file of the operator in it.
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
