/** Collects what `get` cannot create on the target's file system, so that it can save the rest. */

import { errorCode } from '@quorate/base'
import { NO_SUCH_TIME } from './attributes.ts'
import { NO_LINKS } from './files.ts'

const MAX_LISTED = 10_000
const NOT_ALLOWED = 'is missing, because its name is too long or not allowed on this file system'
const REASONS: ReadonlyMap<unknown, string> = new Map([
  [
    'EEXIST',
    'is missing, because it occurs twice, or this file system cannot tell it apart from another name in its folder'
  ],
  ['ENAMETOOLONG', NOT_ALLOWED],
  ['EILSEQ', NOT_ALLOWED],
  ['EINVAL', NOT_ALLOWED],
  // The FUSE drivers for exFAT and FAT refuse a name in these ways.
  ['ENOENT', NOT_ALLOWED],
  ['EPERM', NOT_ALLOWED],
  [NO_LINKS, 'is missing, because it is a symbolic link, which this file system does not allow'],
  [NO_SUCH_TIME, 'has a wrong modification time, because this file system cannot store the right one']
])

export class Missing {
  readonly reasons: string[] = []
  count = 0

  /** @param shown - the quoted path. @throws the error, unless it concerns only this entry */
  add(error: unknown, shown: string): void {
    const reason = REASONS.get(errorCode(error))
    if (reason === undefined) throw error
    if (this.count++ < MAX_LISTED) this.reasons.push(`${shown} ${reason}`)
  }
}
