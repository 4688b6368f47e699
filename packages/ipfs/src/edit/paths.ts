/** Cleans and limits the paths of a tree. */

import { bytesOfName, nameOfBytes } from '@quorate/base/byte-names'
import { TreeEditError } from './edits.ts'

/** The limit for a whole path, and so also for one name. */
export const MAX_PATH_BYTES = 4096
/** A path may have one level for this many bytes of its limit. By default that gives 256 levels, as in an upload. */
const BYTES_PER_LEVEL = 16
export const MAX_LEVELS = MAX_PATH_BYTES / BYTES_PER_LEVEL

/**
 * Returns the names of an absolute path, after resolving `.` and `..`. The parent of the root is the root.
 *
 * @throws {TreeEditError} `invalid` or `too-large`
 */
export function splitPath(path: string, maxBytes = MAX_PATH_BYTES): string[] {
  if (path === '') throw new TreeEditError('invalid', 'paths must not be empty')
  const shown = JSON.stringify(path.length > 80 ? `${path.slice(0, 80)}…` : path)
  if (!path.startsWith('/'))
    throw new TreeEditError('invalid', `paths must start with a leading slash, unlike ${shown}`)
  const bytes = bytesOfName(path.slice(0, maxBytes + 1))
  if (bytes.length > maxBytes) throw new TreeEditError('too-large', `the path ${shown} has more than ${maxBytes} bytes`)
  const names: string[] = []
  // Different strings can stand for the same bytes. Decoding the bytes again gives each name a single spelling.
  for (const name of nameOfBytes(bytes).split('/')) {
    if (name === '..') names.pop()
    else if (name !== '' && name !== '.') names.push(name)
  }
  const maxLevels = maxBytes / BYTES_PER_LEVEL
  if (names.length > maxLevels)
    throw new TreeEditError('too-large', `the path ${shown} is more than ${maxLevels} levels deep`)
  return names
}

export const joinPath = (names: readonly string[]): string => `/${names.join('/')}`
