/**
 * Checks whether a file or folder exists. Rejects if that cannot be determined, for example without permission, because
 * inaccessible data must not be treated as missing.
 */

import { access } from 'node:fs/promises'

export const exists = (path: string): Promise<boolean> =>
  access(path).then(
    () => true,
    (error: NodeJS.ErrnoException) => {
      if (error.code === 'ENOENT' || error.code === 'ENOTDIR') return false
      throw error
    }
  )
