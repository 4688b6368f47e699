/**
 * The messages between the daemon (`run-in-process.ts`) and the child process that runs a backup (`backup-process.ts`).
 */

import type { BackupFailure, BackupVerification } from '@quorate/client'
import type { BackupSection } from '@quorate/config'

/**
 * The only message that the daemon sends. It is a message because other processes could read secrets in arguments or
 * environment variables.
 */
export interface RunRequest {
  readonly section: BackupSection
  /** Address and credentials of a REST API that the daemon has opened for this run. */
  readonly api: { readonly multiaddr: string; readonly basicAuth: string }
  /** Whether this server has completed a backup in the target before. */
  readonly hasBackups: boolean
  /** A lower bound for the cluster's time at the start of the run. @default the system clock is trusted */
  readonly earliestMs?: number
}

export interface RunProgress {
  readonly done: number
  readonly total?: number
  readonly unit: string
}

/** What a run finds out after creating its backup, even if that backup is incomplete. */
export interface RunFindings {
  /** Whether any node has services that were registered through the API. */
  readonly hasServices?: boolean
  readonly verified?: BackupVerification
  /** Warnings for the daemon's log. */
  readonly warnings?: readonly string[]
}

/** The result of a run. Its messages contain neither the location of the target nor a secret. */
export interface RunOutcome extends RunFindings {
  readonly isGood: boolean
  /** Why the run failed. If the backup itself is good, the failure always has the kind `prune`. */
  readonly failure?: Pick<BackupFailure, 'kind' | 'message'>
  /** Figures about the backup, for the daemon's log. */
  readonly summary?: Readonly<Record<string, string | number>>
}

export type RunMessage =
  /** Sent every second. `steps` increases as long as the run makes progress. */
  | { readonly type: 'alive'; readonly memoryBytes: number; readonly steps: number; readonly progress: RunProgress }
  /** Sent when the backup is complete, before verification and pruning begin. */
  | { readonly type: 'good'; readonly summary: NonNullable<RunOutcome['summary']> }
  | { readonly type: 'found'; readonly findings: RunFindings }
  | { readonly type: 'warning'; readonly message: string }
  | { readonly type: 'end'; readonly failure?: RunOutcome['failure'] }
