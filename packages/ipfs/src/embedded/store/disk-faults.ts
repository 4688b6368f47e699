/** Distinguishes the errors of a failing disk from errors of the program or the operating system. */

import { constants } from 'node:os'

/** The error number that ext4 and XFS on Linux return for damaged metadata. Node has no name for it. */
const EUCLEAN = 117
const READ_CODES = new Set(['EIO', 'ENXIO', 'ENODEV', 'ENODATA'])
const READ_NUMBERS = new Set([EUCLEAN, constants.errno.EBADMSG, constants.errno.ESTALE])
const WRITE_CODES = new Set(['EROFS', 'EACCES', 'EPERM'])

/** Whether the error means that the disk could not read part of a file, for example because of a bad sector. */
export function isReadFailure(error: unknown): boolean {
  const { code = '', errno = 0 } = error as NodeJS.ErrnoException
  return READ_CODES.has(code) || READ_NUMBERS.has(-errno)
}

/**
 * Whether the error means that the disk refuses writes. A file system usually remounts itself read-only after an error.
 */
export const isReadOnly = (error: unknown): boolean => WRITE_CODES.has((error as NodeJS.ErrnoException).code ?? '')
