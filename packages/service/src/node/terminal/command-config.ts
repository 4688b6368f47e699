/** Reads the configuration for a command that works on the folder of a stopped peer. */

import { loadConfig, type ServiceConfig, warningsOf } from '@quorate/config'
import { ConfigFolderError } from '@quorate/config/errors'
import type { FolderLock } from '../data-folder/folder-lock.ts'
import type { CommandIo } from './io.ts'

/** Warns of variables without an effect, because one of them may have been meant to name the data. The daemon reports the other warnings. */
export async function loadCommandConfig(folder: string, io: CommandIo): Promise<ServiceConfig> {
  const config = await loadConfig(folder, io.env)
  for (const warning of warningsOf(config))
    if (warning.startsWith('the environment variable ')) io.err(`warning: ${warning}\n`)
  return config
}

/** Returns undefined if a daemon is using the folder. */
export async function lockUnlessRunning(folder: string): Promise<FolderLock | undefined> {
  const { lockDataFolder } = await import('../data-folder/markers.ts')
  try {
    return await lockDataFolder(folder)
  } catch (error) {
    if (error instanceof ConfigFolderError && error.code === 'LOCKED') return undefined
    throw error
  }
}
