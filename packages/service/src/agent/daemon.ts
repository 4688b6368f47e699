/** What lasts as long as the process, also when the node starts again without its data. */

import type { PrivateKey } from '@libp2p/interface'
import type { Logger } from '@quorate/base'
import type { RunDaemonOptions, ServiceConfig } from '@quorate/config'
import type { LogFollowers } from '../node/telemetry/log-followers.ts'
import type { Endpoints } from './listeners/endpoints.ts'
import type { ReloadedDisks } from './node/reloaded-disks.ts'
import type { SighupHandler } from './process/signals.ts'

/** What `run.ts` prepares once for the whole process. */
export interface Daemon {
  readonly config: ServiceConfig
  readonly options: RunDaemonOptions
  readonly privateKey: PrivateKey
  readonly version: string
  readonly endpoints: Endpoints
  readonly logger: (component: string) => Logger
  readonly followers: LogFollowers
  /** Stops the process in order. */
  readonly stopping: AbortController
  readonly hangups: SighupHandler
  readonly disks: ReloadedDisks
}
