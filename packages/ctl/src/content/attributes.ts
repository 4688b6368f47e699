/**
 * Sets the mode, the owner and the modification time of an entry that `get` has written. An attribute that the file
 * system cannot store, or that this user may not change, is left as it is.
 */

import { type BigIntStats, chmodSync, lchownSync, lstatSync, lutimesSync } from 'node:fs'
import type { UnixfsNode } from './unixfs.ts'

/** The permissions and the sticky bit. The setuid and setgid bits are never restored. */
const RESTORED_BITS = 0o1777
/** Times outside the range of a `Date` are not restored. */
const MAX_SECONDS = 8.64e12
/** Every file system stores the times from 1981 to 2037. Other times are silently clamped by some. */
const USUAL_SECONDS = { least: 3.5e8, most: 2.1e9 } as const
/** The resolutions of FAT, HFS+ and exFAT. */
const COARSE_STEPS_NS = [2_000_000_000n, 1_000_000_000n, 10_000_000n]
/** An error code. */
export const NO_SUCH_TIME = 'NO_SUCH_TIME'
/** File systems differ in how they refuse what they lack. EINVAL is also the answer to an ID that is not mapped. */
const REFUSALS: ReadonlySet<unknown> = new Set(['EPERM', 'ENOSYS', 'ENOTSUP', 'EINVAL', 'EROFS'])

export const isRefusal = (error: unknown): boolean => REFUSALS.has((error as NodeJS.ErrnoException).code)

function ifAllowed(change: () => void): void {
  try {
    change()
  } catch (error) {
    if (!isRefusal(error)) throw error
  }
}

export const setMode = (path: Buffer, mode: number): void => ifAllowed(() => chmodSync(path, mode))

export type Attributes = Partial<Pick<UnixfsNode, 'mode' | 'mtimeSeconds'>>

/**
 * Sets the mode and the modification time, where they are given. Do not pass a mode for a symbolic link.
 *
 * @returns false if the time is beyond the range of the file system
 */
export function setAttributes(path: Buffer, { mode, mtimeSeconds }: Attributes): boolean {
  if (mode !== undefined) setMode(path, mode & RESTORED_BITS)
  if (mtimeSeconds === undefined || Math.abs(mtimeSeconds) > MAX_SECONDS) return mtimeSeconds === undefined
  // Node cuts a time off at the microsecond, so half of one is added to make up for rounding in the fraction. The time
  // is passed as text, because Node replaces a negative number with the current time.
  const time = String(Number.isInteger(mtimeSeconds) ? mtimeSeconds : mtimeSeconds + 5e-7)
  ifAllowed(() => lutimesSync(path, time, time))
  const isUsual = mtimeSeconds > USUAL_SECONDS.least && mtimeSeconds < USUAL_SECONDS.most
  return isUsual || Math.abs(lstatSync(path).mtimeMs / 1000 - mtimeSeconds) <= 2
}

/**
 * Whether an entry has a stored time as exactly as `setAttributes` can set it. Node takes a time as a floating-point
 * number of seconds, and some of its releases cut it off at the microsecond.
 */
export function isRestoredTime(storedNs: bigint, entry: Pick<BigIntStats, 'mtimeNs' | 'ctimeNs'>): boolean {
  // No program can choose the change time, so a round one shows how coarse the times of the file system are.
  const stepNs = COARSE_STEPS_NS.find((step) => entry.ctimeNs % step === 0n && entry.mtimeNs % step === 0n) ?? 0n
  const earlyNs = Number(storedNs - entry.mtimeNs)
  const errorNs = 1000 + 2 * Number.EPSILON * Math.abs(Number(storedNs))
  return earlyNs > -errorNs && earlyNs < Math.max(errorNs, Number(stepNs))
}

/**
 * Gives a new file the owner, the group and the permissions of the file that it will replace.
 *
 * @param ownMode - the mode that is stored in the content, which takes precedence
 * @returns false if the file system leaves the new file open to users for whom the old file was closed
 */
export function inherit(path: Buffer, old: BigIntStats, ownMode: number | undefined): boolean {
  const [uid, gid, oldMode] = [Number(old.uid), Number(old.gid), Number(old.mode)]
  const fresh = lstatSync(path)
  if (fresh.gid !== gid) ifAllowed(() => lchownSync(path, -1, gid))
  // The permissions of the old group must not pass to another group, which gets no more than everybody else.
  const keptMode = lstatSync(path).gid === gid ? oldMode : oldMode & (0o707 | ((oldMode & 0o007) << 3))
  const mode = ownMode ?? keptMode & 0o777
  setAttributes(path, { mode })
  // The owner is changed last, because afterwards this process may have no right to change the mode.
  if (fresh.uid !== uid) ifAllowed(() => lchownSync(path, uid, -1))
  return (lstatSync(path).mode & 0o077 & ~(mode | oldMode)) === 0
}
