/**
 * Defines the objects that exist for the whole process. They survive when a server discards its data and starts again.
 */

import type { PrivateKey } from '@libp2p/interface'
import type { Logger } from '@quorate/base'
import type { RunDaemonOptions, ServiceConfig } from '@quorate/config'
import type { LogFollowers } from '../node/telemetry/log-followers.ts'
import type { Endpoints } from './listeners/endpoints.ts'
import type { ReloadedDisks } from './node/reloaded-disks.ts'
import type { SighupHandler } from './process/signals.ts'

/** The objects that `run.ts` creates once per process. */
export interface Daemon {
  readonly config: ServiceConfig
  readonly options: RunDaemonOptions
  readonly privateKey: PrivateKey
  readonly version: string
  readonly endpoints: Endpoints
  readonly logger: (component: string) => Logger
  readonly followers: LogFollowers
  /** Aborting this controller starts an orderly shutdown of the process. */
  readonly stopping: AbortController
  readonly hangups: SighupHandler
  readonly disks: ReloadedDisks
}
