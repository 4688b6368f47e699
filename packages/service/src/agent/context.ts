import type { BootstrapContext } from '../bootstrap/context.ts'
import type { RunDaemonOptions } from '../config/daemon-options.ts'
import type { Endpoints } from './listeners/endpoints.ts'

export interface Context extends BootstrapContext {
  readonly options: RunDaemonOptions
  readonly endpoints: Endpoints
}

/** The exit code, or the reason why the daemon has to start again without its current data. */
export type Outcome = { readonly exitCode: number } | { readonly lost: string }
