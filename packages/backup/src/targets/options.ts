/** How to reach and unlock a target. An empty text counts as absent. */

import type { AbortOptions } from '@quorate/base'

export interface TargetOptions extends AbortOptions {
  /** Whether a target that has no files may be prepared. Only the making of a backup sets it. */
  readonly create?: boolean
  /** Supplies what the options lack: the `AWS_*` variables, `QUORATE_BACKUP_PASSWORD`, `HTTPS_PROXY`, `HTTP_PROXY` and `NO_PROXY`. With it, a bucket without keys uses the profile or the role of this machine. @default none */
  readonly env?: Readonly<Record<string, string | undefined>>
  /** The URL of the S3 service, for `s3://bucket/prefix`. @default Amazon's */
  readonly endpoint?: string
  /** @default the region that the service names */
  readonly region?: string
  /** `path` or `virtual`: whether the bucket is in the path or in the host name. @default `virtual` for Amazon, otherwise `path` */
  readonly addressing?: string
  readonly accessKeyId?: string
  readonly secretAccessKey?: string
  /** For how long a failed request to S3 is repeated. @default 60_000 */
  readonly retryForMs?: number
  /** A request to S3 fails if no byte moves for this time. @default 30_000 */
  readonly silenceMs?: number
  /** Its first line is the password. */
  readonly passwordFile?: string
  /** A file of `age-keygen`. */
  readonly identityFile?: string
  /** Called with a sentence when a request to S3 has failed and will be repeated. */
  readonly onRetry?: (message: string) => void
  /** Called with a sentence if one of the two copies of the key is damaged or missing. With `create`, the copy is replaced instead. */
  readonly onDamagedKey?: (message: string) => void
}
