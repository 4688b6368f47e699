/** Errors that occur when writing to a disk. */

import { errorMessage } from '../thrown.ts'

/**
 * Thrown when a write or sync has failed, or the file was closed. The object that threw it, such as a log, must not be
 * used again. The kernel drops pages that it could not write, so a second sync would succeed although the data is lost.
 */
export class StorageFailedError extends Error {
  static override readonly name = 'StorageFailedError'
  override readonly name = 'StorageFailedError'

  constructor(what: string, cause?: unknown) {
    super(cause === undefined ? what : `${what}: ${errorMessage(cause)}`, cause === undefined ? undefined : { cause })
  }
}

/**
 * Whether an error, or one of its causes, says that the disk is full or the user's disk quota is exceeded. Such an
 * error does not affect data that was written earlier.
 */
export function isDiskFull(error: unknown): boolean {
  for (let at = error; at instanceof Error; at = at.cause) {
    if ('code' in at && (at.code === 'ENOSPC' || at.code === 'EDQUOT')) return true
    // Errors from native code such as LevelDB may contain only the operating system's message, without a code.
    if (/: (no space left on device|dis[ck] quota exceeded|there is not enough space on the disk)/i.test(at.message))
      return true
  }
  return false
}
