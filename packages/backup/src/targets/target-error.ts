export type TargetErrorCode =
  /** The text of the target, or an option. */
  | 'invalid'
  /** The folder or the bucket does not exist. */
  | 'missing'
  | 'full'
  | 'denied'
  /** Another attempt may succeed. */
  | 'unavailable'
  /** The key is wrong, missing or not needed. */
  | 'key'
  | 'damaged'
  /** The file is in cold storage. It is not damaged, but cannot be read until the service has restored it. */
  | 'archived'
  | 'failed'

/** The message names the target and the cause, and contains no secret. */
export class TargetError extends Error {
  static override readonly name = 'TargetError'
  override readonly name = 'TargetError'
  readonly code: TargetErrorCode

  constructor(code: TargetErrorCode, message: string, options?: ErrorOptions) {
    super(message, options)
    this.code = code
  }
}

/** The target is encrypted, and the caller gave no key. Each program adds how its user can give one. */
export class KeyMissingError extends TargetError {}
