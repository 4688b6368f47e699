/** Restores the mode and the modification time of an entry that `get` has written. */

import { chmodSync, lutimesSync } from 'node:fs'
import type { UnixfsNode } from './unixfs.ts'

/** The permissions and the sticky bit. The setuid and setgid bits are never restored. */
const RESTORED_BITS = 0o1777
/** Times outside the range of a `Date` are not restored. */
const MAX_SECONDS = 8.64e12

export type Attributes = Pick<UnixfsNode, 'mode' | 'mtimeSeconds'>

/** Sets the mode and the modification time, where they are given. Do not pass a mode for a symbolic link. */
export function setAttributes(path: Buffer, { mode, mtimeSeconds }: Attributes): void {
  if (mode !== undefined) chmodSync(path, mode & RESTORED_BITS)
  if (mtimeSeconds === undefined || Math.abs(mtimeSeconds) > MAX_SECONDS) return
  // Node cuts a time off at the microsecond, so half of one is added to make up for rounding in the fraction. The time
  // is passed as text, because Node replaces a negative number with the current time.
  const time = String(Number.isInteger(mtimeSeconds) ? mtimeSeconds : mtimeSeconds + 5e-7)
  lutimesSync(path, time, time)
}
