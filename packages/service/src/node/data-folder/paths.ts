/**
 * The paths of the files of a peer. The command line finds the configuration folder here, and the daemon its contents.
 */

import { existsSync } from 'node:fs'
import { access, constants, mkdir } from 'node:fs/promises'
import { homedir } from 'node:os'
import { join, resolve } from 'node:path'
import type { Environment } from '@quorate/config'
import { ConfigFolderError, fileFault } from '@quorate/config/errors'

/** The configuration folder, absolute. If the named folder is that of an IPFS Cluster peer that was migrated in place, it is the new folder in it. */
export function configFolder(option: string | undefined, env: Environment): string {
  const named = namedFolder(option, env)
  const inner = migratedFolderIn(named)
  return [inner, named].every((folder) => existsSync(folderLayout(folder).config)) ? inner : named
}

/** Where `migrate` puts the new peer if Quorate is given the folder of IPFS Cluster, as in a container with one volume. */
export const migratedFolderIn = (oldFolder: string): string => join(oldFolder, 'quorate')

export const homeFolder = (env: Environment): string => env.HOME || homedir()

/**
 * The folder that the user names, absolute: `--config`, else `$QUORATE_PATH`, else `$IPFS_CLUSTER_PATH`, else `~/.quorate`.
 *
 * @param option what `--config` said
 */
export function namedFolder(option: string | undefined, env: Environment): string {
  // An empty variable counts as not set. Otherwise it would mean the current folder.
  const chosen = [option, env.QUORATE_PATH, env.IPFS_CLUSTER_PATH].find((path) => path !== undefined && path !== '')
  return resolve(chosen ?? join(homeFolder(env), '.quorate'))
}

/** The absolute paths in the configuration folder, except those that the configuration can change (`raft/`, `peerstore`). */
export function folderLayout(folder: string) {
  return {
    config: join(folder, 'service.json'),
    identity: join(folder, 'identity.json'),
    /** The last good version of each denylist file. */
    denylistCopies: join(folder, 'denylist-copies'),
    lock: join(folder, 'cluster.lock'),
    /** Pinset, indexes, sessions, applied index: one LevelDB. */
    state: join(folder, 'state'),
    /** Pins of `state import` that the cluster does not have yet. */
    imports: join(folder, 'import'),
    /** Services and checks that clients of Consul's API registered. */
    services: join(folder, 'services.json'),
    /** Operations that are not finished yet: one LevelDB. */
    tracker: join(folder, 'tracker'),
    /** Address book and DHT records of the cluster network: one LevelDB. */
    libp2p: join(folder, 'libp2p'),
    /** Blocks and pins of the embedded IPFS node. */
    ipfs: join(folder, 'ipfs'),
    /** The sizes of the pins in a Kubo daemon: one LevelDB, which is only a cache. */
    sizes: join(folder, 'sizes')
  }
}

/**
 * Creates a folder that only its owner can access, and missing parent folders. An existing folder is not changed.
 *
 * @param name - how the user has named the folder, such as `-data-dir`
 * @throws {ConfigFolderError} `FOLDER_UNUSABLE` if it cannot be created, or this user cannot write in it
 */
export async function makePrivateFolder(folder: string, name = 'the folder'): Promise<void> {
  try {
    await mkdir(folder, { recursive: true, mode: 0o700 })
    await access(folder, constants.W_OK | constants.X_OK)
  } catch (cause) {
    // The name may be a key with its file and line.
    const what = name.includes(',') ? `${folder} (${name})` : `${name} ${folder}`
    throw new ConfigFolderError('FOLDER_UNUSABLE', `cannot use ${what}: ${fileFault(cause)}`, { cause })
  }
}
