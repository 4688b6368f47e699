/** Errors about what a target contains. Errors of the folder or bucket itself are in `targets/`. */

import { errorCode } from '@quorate/base'

/**
 * - `not-a-target`: it is empty, or has other files
 * - `newer-format`: a later release has written it
 * - `no-such-backup`: no backup, or more than one, has this ID
 * - `damaged`: a file is missing or does not match its checksum
 * - `locked`: another command uses the target, or has taken the lock of this one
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

/** True for damage of one file, whether the format or the decryption has found it. */
export const isDamage = (error: unknown): error is Error => error instanceof Error && errorCode(error) === 'damaged'

/** True if a file is in cold storage. It is intact, but cannot be read at present. */
export const isArchived = (error: unknown): error is Error => error instanceof Error && errorCode(error) === 'archived'

/** True if the disk or the bucket has no room for a file. */
export const isFull = (error: unknown): error is Error => error instanceof Error && errorCode(error) === 'full'
