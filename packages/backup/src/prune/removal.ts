/**
 * Deletes files for prune. It first retires each file, then checks its lock, and then deletes. A command that starts after the check sees the marks and does
 * not rely on these files, so a deletion does no harm however late it arrives.
 */

import { each } from '@quorate/base'
import { isFull } from '../errors.ts'
import { CAR_PATH, indexPathOf, retire, SMALL_FILES_AT_ONCE } from '../format/layout.ts'
import type { Lock } from '../format/lock.ts'
import type { Target } from '../ports.ts'

export interface RemovalComponents {
  readonly target: Target
  readonly lock: Lock
  /** Files that need no marks, and are deleted early if not even one mark fits. The list is emptied then. */
  readonly spare: string[]
  readonly onDeleted: (path: string) => void
}

/** Deletes files that no command relies on, so they need no marks. */
export async function deleteUnmarked(
  { target, lock, onDeleted }: RemovalComponents,
  paths: readonly string[],
  signal: AbortSignal
): Promise<void> {
  if (paths.length > 0) await lock.confirm(signal)
  await each(paths, SMALL_FILES_AT_ONCE, async (path) => {
    await target.delete(path, signal)
    onDeleted(path)
  })
}

/** Removes manifests, pin files, or CAR files with their indexes. If the target has no room for all marks, it removes half of the files first. */
export async function remove(parts: RemovalComponents, paths: readonly string[], signal: AbortSignal): Promise<void> {
  if (paths.length === 0) return
  const { target, lock } = parts
  const marks: string[] = []
  const unmark = () => each(marks, SMALL_FILES_AT_ONCE, (mark) => target.delete(mark, signal))
  await lock.confirm(signal)
  try {
    // A file gets a mark of this prune even if it has one, because the author of that one may take it back.
    await each(paths, SMALL_FILES_AT_ONCE, async (path) => {
      marks.push(await retire(target, path, 'pruned', signal))
    })
    await lock.confirm(signal)
  } catch (error) {
    await unmark().catch(() => undefined)
    if (!isFull(error) || (paths.length === 1 && parts.spare.length === 0)) throw error
    if (paths.length === 1) await deleteUnmarked(parts, parts.spare.splice(0), signal)
    await remove(parts, paths.slice(0, paths.length >> 1), signal)
    return await remove(parts, paths.slice(paths.length >> 1), signal)
  }
  for (const group of [paths, paths.filter((path) => CAR_PATH.test(path)).map(indexPathOf)]) {
    await each(group, SMALL_FILES_AT_ONCE, async (path) => {
      await target.delete(path, signal)
      parts.onDeleted(path)
    })
  }
  await unmark()
}
