/**
 * The peer daemon of Quorate, for programs that run a peer in their own process. `runDaemon` corresponds to
 * `quorate-service daemon`, and `initFolder` to `quorate-service init`.
 *
 * @packageDocumentation
 */

import { type InitOptions, initFolder as init } from './node/data-folder/init.ts'

export { loadConfig, type RunDaemonOptions, type ServiceConfig } from '@quorate/config'
export { runDaemon } from './agent/run.ts'

/**
 * Writes the files of a new configuration folder.
 *
 * @returns false if `confirmOverwrite` declined
 * @throws if an option or a variable is invalid, or if the folder is in use. Nothing has been written in that case
 */
export const initFolder: (options: Omit<InitOptions, 'settings'>) => Promise<boolean> = init
