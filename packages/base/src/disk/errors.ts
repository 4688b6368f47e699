/** Errors of writing to a disk. */

import { errorMessage } from '../thrown.ts'

/**
 * A write or a sync failed, or the file was closed. Do not use this log object any more: the kernel drops pages that it could not write, so a second
 * sync would succeed without the data.
 */
export class StorageFailedError extends Error {
  static override readonly name = 'StorageFailedError'
  override readonly name = 'StorageFailedError'

  constructor(what: string, cause?: unknown) {
    super(cause === undefined ? what : `${what}: ${errorMessage(cause)}`, cause === undefined ? undefined : { cause })
  }
}

/** Whether the disk, or this user's quota, is full. Data written before is not affected. */
export function isDiskFull(error: unknown): boolean {
  for (let at = error; at instanceof Error; at = at.cause) {
    if ('code' in at && (at.code === 'ENOSPC' || at.code === 'EDQUOT')) return true
    // Native code, such as LevelDB, may have only the message of the system.
    if (/: (no space left on device|dis[ck] quota exceeded|there is not enough space on the disk)/i.test(at.message))
      return true
  }
  return false
}
