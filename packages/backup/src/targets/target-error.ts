/** Errors in accessing a target, which is the folder or bucket that stores backups. */

export type TargetErrorCode =
  /** The address of the target or one of the options is invalid. */
  | 'invalid'
  /** The folder or the bucket does not exist. */
  | 'missing'
  | 'full'
  | 'denied'
  /** The failure is temporary, so a retry may succeed. */
  | 'unavailable'
  /** The encryption key is wrong or missing, or a key was given for a target that is not encrypted. */
  | 'key'
  | 'damaged'
  /** The file is in cold storage. It is not damaged, but cannot be read until the S3 service has restored it. */
  | 'archived'
  | 'failed'

/** An error in accessing a target. The message names the target and the cause, and contains no secret. */
export class TargetError extends Error {
  static override readonly name = 'TargetError'
  override readonly name = 'TargetError'
  readonly code: TargetErrorCode

  constructor(code: TargetErrorCode, message: string, options?: ErrorOptions) {
    super(message, options)
    this.code = code
  }
}

/**
 * Thrown if the target is encrypted and no key was given. Each program catches this error to add how its user can
 * provide a key.
 */
export class KeyMissingError extends TargetError {}

/** Thrown if a new target in a bucket has neither a key nor the option `unencrypted`. Each program adds its advice. */
export class KeyNeededError extends TargetError {}
