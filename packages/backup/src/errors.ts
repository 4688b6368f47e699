/**
 * Errors about the contents of a target (a backup folder or bucket). Errors in accessing the folder or bucket itself
 * are defined in `targets/target-error.ts`.
 */

import { errorCode } from '@quorate/base'
import { ApiError } from '@quorate/client/api'

/**
 * The reason for a `BackupError`:
 *
 * - `not-a-target`: the folder or bucket is empty, or contains files that are not backups
 * - `newer-format`: the target was written by a later release
 * - `no-such-backup`: the given ID matches no backup, or more than one
 * - `damaged`: a file is missing or does not match its checksum
 * - `locked`: another command is using the target, or has removed this command's lock
 * - `bad-request`: the options are invalid
 */
export type BackupErrorCode = 'not-a-target' | 'newer-format' | 'no-such-backup' | 'damaged' | 'locked' | 'bad-request'

export class BackupError extends Error {
  static override readonly name = 'BackupError'
  override readonly name = 'BackupError'
  readonly code: BackupErrorCode

  constructor(message: string, code: BackupErrorCode, options?: ErrorOptions) {
    super(message, options)
    this.code = code
  }
}

/** True if the error means that one file is damaged, whether a format check or the decryption detected the damage. */
export const isDamage = (error: unknown): error is Error => error instanceof Error && errorCode(error) === 'damaged'

/** True if the error means that a file is in cold storage. Such a file is intact, but cannot be read at present. */
export const isArchived = (error: unknown): error is Error => error instanceof Error && errorCode(error) === 'archived'

/** True if the error means that the disk or bucket has no space for a file. */
export const isFull = (error: unknown): error is Error => error instanceof Error && errorCode(error) === 'full'

/** True if the error means that the peer does not allow this caller the request. */
export const isRefusal = (error: unknown): error is ApiError =>
  error instanceof ApiError && ['role-missing', 'forbidden', 'unauthorized'].includes(error.code)
