/** Tells the errors of a failing disk from those of the program or the system. */

import { constants } from 'node:os'

/** Of ext4 and XFS on Linux, for damaged metadata. Node has no name for it. */
const EUCLEAN = 117
const READ_CODES = new Set(['EIO', 'ENXIO', 'ENODEV', 'ENODATA'])
const READ_NUMBERS = new Set([EUCLEAN, constants.errno.EBADMSG, constants.errno.ESTALE])
const WRITE_CODES = new Set(['EROFS', 'EACCES', 'EPERM'])

/** Whether the disk could not read a part of a file, for example because of a bad sector. */
export function isReadFailure(error: unknown): boolean {
  const { code = '', errno = 0 } = error as NodeJS.ErrnoException
  return READ_CODES.has(code) || READ_NUMBERS.has(-errno)
}

/** Whether the disk accepts no change. A file system usually makes itself read-only after an error. */
export const isReadOnly = (error: unknown): boolean => WRITE_CODES.has((error as NodeJS.ErrnoException).code ?? '')
