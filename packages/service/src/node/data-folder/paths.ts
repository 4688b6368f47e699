/**
 * Defines where the files of a peer are. The command line uses this module to find the configuration folder, and the
 * daemon to find the files in it.
 */

import { existsSync } from 'node:fs'
import { access, constants, mkdir } from 'node:fs/promises'
import { homedir } from 'node:os'
import { join, resolve } from 'node:path'
import type { Environment } from '@quorate/config'
import { ConfigFolderError, fileFault } from '@quorate/config/errors'

/**
 * Returns the absolute path of the configuration folder. If the user names the folder of an IPFS Cluster peer that was
 * migrated in place, the result is the subfolder that the migration created.
 */
export function configFolder(option: string | undefined, env: Environment): string {
  const named = namedFolder(option, env)
  const inner = migratedFolderIn(named)
  return [inner, named].every((folder) => existsSync(folderLayout(folder).config)) ? inner : named
}

/**
 * Returns the subfolder in which `migrate` creates the new peer when Quorate is given the folder of IPFS Cluster
 * itself. This is common in a container with a single volume.
 */
export const migratedFolderIn = (oldFolder: string): string => join(oldFolder, 'quorate')

export const homeFolder = (env: Environment): string => env.HOME || homedir()

/**
 * Returns the absolute path of the folder that the user has named. The first of these that is set wins: `--config`,
 * `$QUORATE_PATH`, `$IPFS_CLUSTER_PATH`, `~/.quorate`.
 *
 * @param option - the value of `--config`
 */
export function namedFolder(option: string | undefined, env: Environment): string {
  // An empty value is treated as not set. Otherwise it would select the current folder.
  const chosen = [option, env.QUORATE_PATH, env.IPFS_CLUSTER_PATH].find((path) => path !== undefined && path !== '')
  return resolve(chosen ?? join(homeFolder(env), '.quorate'))
}

/**
 * Returns the absolute paths of the files and stores in a configuration folder. `raft/` and `peerstore` are not
 * included, because their paths are configurable.
 */
export function folderLayout(folder: string) {
  return {
    config: join(folder, 'service.json'),
    identity: join(folder, 'identity.json'),
    /** A copy of the last valid version of each denylist file. */
    denylistCopies: join(folder, 'denylist-copies'),
    lock: join(folder, 'cluster.lock'),
    /** Tells a running peer not to leave its cluster at the next stop, which `migrate leave-kubo` has asked for. */
    stayOnce: join(folder, 'stay-once'),
    /** Locked while `quorate-service config` changes `service.json`. */
    configLock: join(folder, 'config.lock'),
    /** A LevelDB database with the pinset, its indexes, the sessions and the applied log index. */
    state: join(folder, 'state'),
    /** Pins from `state import` that have not been added to the cluster yet. */
    imports: join(folder, 'import'),
    /** The services and checks that callers have registered through Consul's API. */
    services: join(folder, 'services.json'),
    /** A LevelDB database with the pin tracker's unfinished operations. */
    tracker: join(folder, 'tracker'),
    /** A LevelDB database with the peer addresses and DHT records of the cluster network. */
    libp2p: join(folder, 'libp2p'),
    /** Blocks and pins of the embedded IPFS node. */
    ipfs: join(folder, 'ipfs'),
    /** A LevelDB database that caches the sizes of the pins in a Kubo daemon. */
    sizes: join(folder, 'sizes')
  }
}

/**
 * Creates a folder that only the current system user can access, along with any missing parent folders. An existing
 * folder is not changed.
 *
 * @param name - the option or key with which the user specified the folder, such as `-data-dir`, for error messages
 * @throws {ConfigFolderError} `FOLDER_UNUSABLE` if the folder cannot be created, or this user cannot write to it
 */
export async function makePrivateFolder(folder: string, name = 'the folder'): Promise<void> {
  try {
    await mkdir(folder, { recursive: true, mode: 0o700 })
    await access(folder, constants.W_OK | constants.X_OK)
  } catch (cause) {
    // A name that contains a comma is a configuration key followed by its file and line, so it goes in parentheses.
    const what = name.includes(',') ? `${folder} (${name})` : `${name} ${folder}`
    throw new ConfigFolderError('FOLDER_UNUSABLE', `cannot use ${what}: ${fileFault(cause)}`, { cause })
  }
}
