/**
 * The peer daemon of Quorate, for programs that run a peer in their own process. `runDaemon` corresponds to
 * `quorate-service daemon`, and `initFolder` to `quorate-service init`.
 *
 * @packageDocumentation
 */

import { withAllOptions } from './agent/deprecated.ts'
import { runDaemon as run } from './agent/run.ts'

export { loadConfig, type ServiceConfig } from '@quorate/config'
export type { RunDaemonOptions } from './agent/deprecated.ts'
export { initFolder } from './node/data-folder/init.ts'

/** Runs a peer until it is stopped. @returns the exit code */
export const runDaemon = withAllOptions(run)
