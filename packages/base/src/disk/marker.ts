/** A marker is an empty file with which another process asks for something once. */

import { unlink } from 'node:fs/promises'

/** Deletes a marker. @returns whether it existed and could be deleted */
export const removeMarker = (path: string): Promise<boolean> =>
  unlink(path).then(
    () => true,
    () => false
  )
