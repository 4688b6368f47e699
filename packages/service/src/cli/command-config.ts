/** Reads the configuration for a command that works on the folder of a stopped peer. */

import { type ServiceConfig, warningsOf } from '@quorate/config'
import { ConfigFolderError } from '@quorate/config/errors'
import type { FolderLock } from '../node/data-folder/folder-lock.ts'
import { type CommandIo, Questions } from './io.ts'

/** Warns of variables without an effect, because one of them may have been meant to name the data. The daemon reports the other warnings. */
export async function loadCommandConfig(folder: string, io: CommandIo): Promise<ServiceConfig> {
  const { loadConfig } = await import('@quorate/config')
  const config = await loadConfig(folder, io.env)
  for (const warning of warningsOf(config))
    if (warning.startsWith('the environment variable ')) io.err(`warning: ${warning}\n`)
  return config
}

/** Returns undefined if a daemon is using the folder. */
export async function lockUnlessRunning(folder: string): Promise<FolderLock | undefined> {
  const { lockDataFolder } = await import('../node/data-folder/markers.ts')
  try {
    return await lockDataFolder(folder)
  } catch (error) {
    if (error instanceof ConfigFolderError && error.code === 'LOCKED') return undefined
    throw error
  }
}

/** Runs a command that changes the folder of a stopped peer, with its lock. @returns the exit code of the command */
export async function withLockedFolder(
  folder: string,
  io: CommandIo,
  command: (config: ServiceConfig, questions: Questions) => Promise<number>
): Promise<number> {
  const { lockDataFolder } = await import('../node/data-folder/markers.ts')
  const { refuseNewerStores } = await import('../agent/migrations/stored-versions.ts')
  const { requireConfig } = await import('@quorate/config')
  await requireConfig(folder)
  const lock = await lockDataFolder(folder)
  try {
    using questions = new Questions(io)
    const config = await loadCommandConfig(folder, io)
    await refuseNewerStores(config)
    return await command(config, questions)
  } finally {
    lock.release()
  }
}
