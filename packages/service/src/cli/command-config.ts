/** Reads the configuration for a command that works on the folder of a stopped peer. */

import { type ServiceConfig, warningsOf } from '../config/schema.ts'
import type { CommandIo } from './io.ts'

/** Warns of variables without an effect, because one of them may have been meant to name the data. The daemon reports the other warnings. */
export async function loadCommandConfig(folder: string, io: CommandIo): Promise<ServiceConfig> {
  const { loadConfig } = await import('../config/load.ts')
  const config = await loadConfig(folder, io.env)
  for (const warning of warningsOf(config))
    if (warning.startsWith('the environment variable ')) io.err(`warning: ${warning}\n`)
  return config
}
