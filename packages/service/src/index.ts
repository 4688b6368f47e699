/**
 * The peer daemon of Quorate, for programs that run a peer in their own process. `runDaemon` corresponds to
 * `quorate-service daemon`, and `initFolder` to `quorate-service init`.
 *
 * @packageDocumentation
 */

import { withAllOptions } from './agent/deprecated.ts'
import { runDaemon as run } from './agent/run.ts'
import { type InitOptions, initFolder as init } from './node/data-folder/init.ts'

export { loadConfig, type ServiceConfig } from '@quorate/config'
export type { RunDaemonOptions } from './agent/deprecated.ts'

/**
 * Writes the files of a new configuration folder.
 *
 * @returns false if `confirmOverwrite` declined
 * @throws if an option or a variable is invalid, or if the folder is in use. Nothing has been written in that case
 */
export const initFolder: (options: Omit<InitOptions, 'settings'>) => Promise<boolean> = init

/** Runs a peer until it is stopped. @returns the exit code */
export const runDaemon = withAllOptions(run)
