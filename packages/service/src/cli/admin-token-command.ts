/**
 * Implements `quorate-service admin-token`, which asks the server that is running in a data folder for a new admin
 * token and prints it. Called by `main.ts`.
 */

import { errorMessage } from '@quorate/base'
import { requireConfig } from '@quorate/config'
import { askForToken } from '../cluster/access/local-token.ts'
import { lockUnlessRunning } from '../node/terminal/command-config.ts'
import type { CommandIo } from '../node/terminal/io.ts'

export async function runAdminToken(folder: string, name: string, io: CommandIo): Promise<void> {
  await requireConfig(folder)
  try {
    const lock = await lockUnlessRunning(folder)
    lock?.release()
    if (lock !== undefined)
      throw new Error('no peer is running in this folder. Start it, or choose another with --config')
    io.out(`${await askForToken(folder, name)}\n`)
  } catch (cause) {
    throw new Error(`Cannot get an admin token from ${folder}: ${errorMessage(cause)}`, { cause })
  }
}
