/**
 * Refuses a change that alters what somebody else has locked. `draft.ts` calls it on the leader, for the changes of
 * every interface. It compares the locked entries before and after the edits, because an edit does not name everything
 * that it alters: a sync replaces a whole folder, and `mv` may move into one.
 */

import { unescapeName } from '@quorate/base/byte-names'
import { ApiError, formatDuration } from '@quorate/client/api'
import { TreeEditError } from '@quorate/ipfs'
import type { ThreadEditor } from '@quorate/ipfs/edit'
import type { FileLock } from '@quorate/ports'
import { intersect } from '../../state/trees/lock-table.ts'
import { overlap } from '../../state/trees/tree-paths.ts'
import type { Change } from './change.ts'
import { cleanPath } from './removed-files.ts'

/** Returns the path of a lock without its percent-encoding. */
export const pathOfLock = ({ path }: FileLock): string => unescapeName(path)

/** Returns the locks of others that are at, above or below a path that the change names. */
export function locksInTheWay(change: Change, locks: readonly FileLock[]): FileLock[] {
  const { edits = [], lockTokens, breaksLocks, isRewrite } = change
  if (locks.length === 0 || breaksLocks || isRewrite) return []
  const tokens = new Set(lockTokens)
  const own = locks.filter(({ token }) => tokens.has(token))
  const paths = edits.flatMap((edit) => (edit.op === 'mv' ? [edit.from, edit.path] : edit.path)).map(cleanPath)
  // Only shared locks intersect, and each of their holders may write.
  const others = locks.filter((lock) => {
    const locked = pathOfLock(lock)
    return paths.some((path) => overlap(path, locked)) && !own.some((one) => intersect(one, lock))
  })
  // Many shared locks may protect the same thing, which is compared only once.
  return [...new Map(others.map((lock) => [`${lock.isDeep} ${lock.path}`, lock])).values()]
}

/**
 * Notes what the locks protect, before an editor applies a change.
 *
 * @returns a function to call afterwards, which throws `file-locked` if any of that has changed
 */
export async function watchLocked(files: ThreadEditor, locks: readonly FileLock[]): Promise<() => Promise<void>> {
  const cidOf = async (lock: FileLock) => (await files.linkAt(pathOfLock(lock)))?.cid
  const before = await Array.fromAsync(locks, cidOf)
  return async () => {
    for (const [at, lock] of locks.entries()) {
      const [old, present] = [before[at], await cidOf(lock)]
      if (old === present) continue
      // A lock with the depth 0 on a folder protects its list of names, but not the content of its entries.
      if (lock.isDeep || !old || !present || !(await haveSameNames(files, old, present))) throw await refusalFor(lock)
    }
  }
}

/** Returns false for a file, and for a folder that is too large to be listed. */
async function haveSameNames(files: ThreadEditor, old: string, present: string): Promise<boolean> {
  const namesOf = async (cid: string) => (await files.fork(cid).namesAt('/')).sort().join('/')
  try {
    return (await namesOf(old)) === (await namesOf(present))
  } catch (error) {
    if (error instanceof TreeEditError) return false
    throw error
  }
}

async function refusalFor(lock: FileLock): Promise<ApiError> {
  const { readXml } = await import('@quorate/base/xml')
  const { text } = readXml(`<owner xmlns:D="DAV:">${lock.owner}</owner>`)
  const holder = text === '' ? 'a WebDAV client' : `the WebDAV client ${JSON.stringify(text.slice(0, 200))}`
  return new ApiError(
    'file-locked',
    `${pathOfLock(lock)} is locked by ${holder} for another ${formatDuration(1000 * lock.seconds)}. Close it in that program, or override the lock with --break-locks in quorate-ctl, or break-locks=true in the REST API`
  )
}
