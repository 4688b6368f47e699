/** Options for reaching and decrypting a target (a backup folder or bucket). An empty string is treated as not set. */

import type { AbortOptions } from '@quorate/base'

export interface TargetOptions extends AbortOptions {
  /** Whether an empty target may be initialised. Set only when creating a backup. */
  readonly create?: boolean
  /** Whether a new target in a bucket may be initialised without a key. It excludes a key. @default false */
  readonly unencrypted?: boolean
  /**
   * Environment variables that supply settings missing from these options: the `AWS_*` variables,
   * `QUORATE_BACKUP_PASSWORD`, `HTTPS_PROXY`, `HTTP_PROXY` and `NO_PROXY`. If `env` is given and there are no access
   * keys, the AWS profile or the IAM role of this machine is used.
   *
   * @default none
   */
  readonly env?: Readonly<Record<string, string | undefined>>
  /** The URL of the S3 service, for a target of the form `s3://bucket/prefix`. @default Amazon S3 */
  readonly endpoint?: string
  /** The region of the bucket. @default the region that the S3 service reports */
  readonly region?: string
  /**
   * Whether the bucket name goes in the URL's path (`path`) or in its host name (`virtual`).
   *
   * @default `virtual` for Amazon, otherwise `path`
   */
  readonly addressing?: string
  readonly accessKeyId?: string
  readonly secretAccessKey?: string
  /** How long a failed S3 request is retried. @default 60_000 */
  readonly retryForMs?: number
  /** Idle timeout: an S3 request fails if no byte is sent or received for this long. @default 30_000 */
  readonly silenceMs?: number
  /** The path of a file whose first line is the password. */
  readonly passwordFile?: string
  /** The path of an identity file created by `age-keygen`. */
  readonly identityFile?: string
  /** Called with a message for the user when an S3 request has failed and will be retried. */
  readonly onRetry?: (message: string) => void
  /**
   * Called with a message for the user if one of the two copies of the key file is damaged or missing. If `create` is
   * set, the copy is repaired instead.
   */
  readonly onDamagedKey?: (message: string) => void
}
