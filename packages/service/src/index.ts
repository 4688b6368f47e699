/**
 * The peer daemon of Quorate, for programs that run one in their own process: `runDaemon` does what `quorate-service daemon` does,
 * `initFolder` what `quorate-service init` does.
 *
 * @packageDocumentation
 */

import { runDaemon as run } from './agent/run.ts'
import { withAllOptions } from './deprecated.ts'

export { loadConfig } from './config/load.ts'
export type { ServiceConfig } from './config/schema.ts'
export { initFolder } from './data-folder/init.ts'
export type { RunDaemonOptions } from './deprecated.ts'

/** Runs a peer until it is stopped. @returns the exit code */
export const runDaemon = withAllOptions(run)
