/** Locks the data folder for commands that change the data of a stopped peer, such as `recover` and `state import`. */

import { requireConfig, type ServiceConfig } from '@quorate/config'
import { loadCommandConfig } from '../node/terminal/command-config.ts'
import { type CommandIo, Questions } from '../node/terminal/io.ts'

/** Locks the folder, loads its configuration, and runs the command. @returns the result of the command */
export async function withLockedFolder<T>(
  folder: string,
  io: CommandIo,
  command: (config: ServiceConfig, questions: Questions) => Promise<T>
): Promise<T> {
  const { lockDataFolder } = await import('../node/data-folder/markers.ts')
  const { refuseNewerStores } = await import('../state/store/stored-versions.ts')
  await requireConfig(folder)
  using _lock = await lockDataFolder(folder)
  using questions = new Questions(io)
  const config = await loadCommandConfig(folder, io)
  await refuseNewerStores(config)
  return await command(config, questions)
}
