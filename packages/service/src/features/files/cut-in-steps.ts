/** Deletes many places from the folder of removed files, in changes that stay within the limits of one change. */

import { type TreeEdit, TreeEditError } from '@quorate/ipfs'
import { historyLimits } from './history-limits.ts'

/** A step rewrites at most this many saved folders, because each has its own copies of the folders on a path. */
const FOLDERS_PER_STEP = 16
/** The length of an edit without its path. */
const EDIT_BYTES = 40

export const cutAt = (path: string): TreeEdit => ({ op: 'rm', path, force: true })

export async function cutInSteps(
  places: AsyncIterable<string> | Iterable<string>,
  send: (removed: readonly TreeEdit[]) => Promise<unknown>
): Promise<void> {
  async function step(edits: readonly TreeEdit[]): Promise<void> {
    try {
      await send(edits)
    } catch (error) {
      if (edits.length === 1 || !(error instanceof TreeEditError && error.code === 'too-large')) throw error
      await step(edits.slice(0, edits.length >> 1))
      await step(edits.slice(edits.length >> 1))
    }
  }
  const [edits, folders] = [[] as TreeEdit[], new Set<string>()]
  let bytes = 0
  for await (const place of places) {
    edits.push(cutAt(place))
    bytes += EDIT_BYTES + place.length
    const [folder] = /^(?:\/[^/]+){3}(?=\/)/.exec(place) ?? []
    if (folder !== undefined) folders.add(folder)
    if (bytes < historyLimits.stepBytes && folders.size < FOLDERS_PER_STEP) continue
    await step(edits.splice(0))
    folders.clear()
    bytes = 0
  }
  if (edits.length > 0) await step(edits)
}
