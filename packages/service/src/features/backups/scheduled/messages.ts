/** What the daemon (`run-in-process.ts`) and the process of a backup (`backup-process.ts`) send each other. */

import type { BackupFailure, BackupVerification } from '@quorate/client'
import type { BackupSection } from '@quorate/config'

/** The only message of the daemon. Arguments and variables would show the secrets to other processes. */
export interface RunRequest {
  readonly section: BackupSection
  /** A REST API of the daemon. */
  readonly api: { readonly multiaddr: string; readonly basicAuth: string }
  /** Whether this server has made a good backup in the target before. */
  readonly hasBackups: boolean
}

export interface RunProgress {
  readonly done: number
  readonly total?: number
  readonly unit: string
}

/** What a run learns after its backup, also if that is incomplete. */
export interface RunFindings {
  /** Whether a node has registered services. */
  readonly hasServices?: boolean
  readonly verified?: BackupVerification
  /** For the log. */
  readonly warnings?: readonly string[]
}

/** It names neither the target nor a secret. */
export interface RunOutcome extends RunFindings {
  readonly isGood: boolean
  /** With a good backup, only of the kind `prune`. */
  readonly failure?: Pick<BackupFailure, 'kind' | 'message'>
  /** For the log. */
  readonly summary?: Readonly<Record<string, string | number>>
}

export type RunMessage =
  /** Sent each second. `steps` grows as long as the work advances. */
  | { readonly type: 'alive'; readonly memoryBytes: number; readonly steps: number; readonly progress: RunProgress }
  /** The backup is good, and the verification and the prune begin. */
  | { readonly type: 'good'; readonly summary: NonNullable<RunOutcome['summary']> }
  | { readonly type: 'found'; readonly findings: RunFindings }
  | { readonly type: 'warning'; readonly message: string }
  | { readonly type: 'end'; readonly failure?: RunOutcome['failure'] }
