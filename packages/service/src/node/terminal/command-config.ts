/** Loads the configuration and takes the folder lock for commands that work on the data folder of a stopped peer. */

import { fallbackOn } from '@quorate/base'
import { loadConfig, type ServiceConfig, warningsOf } from '@quorate/config'
import type { FolderLock } from '../data-folder/folder-lock.ts'
import type { CommandIo } from './io.ts'

/**
 * Loads the configuration, and warns about environment variables that have no effect, because the user may have set one
 * of them to select the data. Other configuration warnings are left to the daemon.
 */
export async function loadCommandConfig(folder: string, io: CommandIo): Promise<ServiceConfig> {
  const config = await loadConfig(folder, io.env)
  for (const warning of warningsOf(config))
    if (warning.startsWith('the environment variable ')) io.err(`warning: ${warning}\n`)
  return config
}

/** Locks the data folder. Returns undefined if a daemon is using the folder. */
export async function lockUnlessRunning(folder: string): Promise<FolderLock | undefined> {
  const { lockDataFolder } = await import('../data-folder/markers.ts')
  return await lockDataFolder(folder).catch(fallbackOn('LOCKED'))
}
