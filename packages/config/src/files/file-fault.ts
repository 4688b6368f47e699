/** Says in plain words why a file or folder that the operator has named cannot be used. */

import { errorMessage } from '@quorate/base'

const REASONS: Readonly<Record<string, string>> = {
  ENOENT: 'it does not exist',
  EEXIST: 'it is a file, not a folder',
  ENOTDIR: 'a part of this path is a file, not a folder',
  EISDIR: 'it is a folder, not a file',
  EACCES: 'this user has no permission for it',
  EPERM: 'this user has no permission for it',
  EROFS: 'its file system is read-only',
  ELOOP: 'its symbolic links form a loop',
  ENAMETOOLONG: 'its name is too long',
  ENOSPC: 'the disk is full'
}

/** The reason without the system's code and without the path, which the caller names. */
export const fileFault = (error: unknown): string =>
  REASONS[String((error as NodeJS.ErrnoException | undefined)?.code)] ?? errorMessage(error)
