/** The free disk space that the state needs for a flush. Checked by `pinset-state.ts`. */

import { assertFree, spaceOf } from '@quorate/base/disk'

/**
 * The free disk space that a flush requires. A flush writes LevelDB's write buffer to a table file, so this must exceed
 * the size of that buffer.
 */
const FLUSH_BYTES = 20 * 1024 * 1024
/**
 * On a small volume, a flush requires only this fraction of the volume to be free, instead of `FLUSH_BYTES`. The
 * fraction is smaller than the disk reserve of consensus (`disk-reserve.ts` of `@quorate/base`).
 */
const FLUSH_PART = 1 / 32

/**
 * Checks that the disk has enough free space for a flush. If LevelDB runs out of space while it writes a table, it
 * rejects all writes until it is opened again.
 *
 * @throws {Error} with the code `ENOSPC` if too little space is free
 */
export function assertSpace(folder: string): void {
  assertFree(folder, Math.min(FLUSH_BYTES, Math.floor((spaceOf(folder)?.totalBytes ?? 0) * FLUSH_PART)))
}
