/**
 * Deletes files safely during a prune, in three steps. First, each file is retired: a small mark in `retired/`
 * announces its deletion. Then the prune confirms that it still has its lock. Only then are the files deleted.
 *
 * A command that starts after the lock check sees the marks and does not rely on these files. A deletion is therefore
 * harmless however long it is delayed.
 */

import { each } from '@quorate/base'
import { isFull } from '../errors.ts'
import { CAR_PATH, indexPathOf, retire, SMALL_FILES_AT_ONCE } from '../format/layout.ts'
import type { Lock } from '../format/lock.ts'
import type { Target } from '../ports.ts'

export interface RemovalComponents {
  readonly target: Target
  readonly lock: Lock
  /**
   * Files that can be deleted without a mark. If the target has no space for even one mark, these files are deleted
   * early and this list is emptied.
   */
  readonly expendable: string[]
  readonly onDeleted: (path: string) => void
}

/** Deletes files without retiring them first. Use it only for files that no command relies on. */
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

/**
 * Retires and deletes manifests, pin files, or CAR files together with their indexes. If the target has no space for
 * all the marks, the files are removed in two halves, one after the other.
 */
export async function remove(parts: RemovalComponents, paths: readonly string[], signal: AbortSignal): Promise<void> {
  if (paths.length === 0) return
  const { target, lock } = parts
  const marks: string[] = []
  const unmark = () => each(marks, SMALL_FILES_AT_ONCE, (mark) => target.delete(mark, signal))
  await lock.confirm(signal)
  try {
    // Write a new mark even if the file already has one, because the command that wrote the existing mark may withdraw
    // it.
    await each(paths, SMALL_FILES_AT_ONCE, async (path) => {
      marks.push(await retire(target, path, 'pruned', signal))
    })
    await lock.confirm(signal)
  } catch (error) {
    await unmark().catch(() => undefined)
    if (!isFull(error) || (paths.length === 1 && parts.expendable.length === 0)) throw error
    if (paths.length === 1) await deleteUnmarked(parts, parts.expendable.splice(0), signal)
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
