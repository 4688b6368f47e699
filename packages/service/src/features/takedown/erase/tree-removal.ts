/** Removes the entries that contain an erased block from their trees, without keeping them as removed files. */

import type { AbortOptions } from '@quorate/base'
import { unescapeName } from '@quorate/base/byte-names'
import { ApiError, type PinClaim, type TreeEntry } from '@quorate/client/api'
import { EMPTY_FOLDER, type TreeEdit, TreeEditError } from '@quorate/ipfs'
import type { TreesApi } from '@quorate/ports'
import { keyOfEntry } from '../search/tree-entries.ts'

export const isOfTree = ({ holder }: PinClaim): boolean => holder === 'tree'

export interface TreeRemoval {
  readonly removed: readonly TreeEntry[]
  /** For each tree that could not be changed, the name of its owner and the error. */
  readonly failures: ReadonlyMap<string, unknown>
}

/**
 * Removes entries, each only if it still has the CID with which it was found. An entry that has changed meanwhile is
 * left for the next search. A tree that cannot be changed does not keep the others from being changed.
 */
export async function removeFromTrees(
  trees: Pick<TreesApi, 'rewrite'>,
  entries: readonly TreeEntry[],
  call: AbortOptions
): Promise<TreeRemoval> {
  const removed: TreeEntry[] = []
  const failures = new Map<string, unknown>()
  // All entries go in one change if possible, because holders refuse a new root that still contains an erased block.
  async function remove(owner: string, some: readonly TreeEntry[]): Promise<void> {
    const editsOf = (isRemoved: boolean) => some.filter((entry) => entry.removed === isRemoved).map(editOf)
    try {
      await trees.rewrite(owner, { files: editsOf(false), removed: editsOf(true) }, call)
      removed.push(...some)
    } catch (error) {
      const isSplit = error instanceof TreeEditError || (error instanceof ApiError && error.code === 'too-large')
      if (isSplit && some.length > 1) {
        await remove(owner, some.slice(0, some.length >> 1))
        await remove(owner, some.slice(some.length >> 1))
      } else if (!(error instanceof TreeEditError && error.code === 'changed')) throw error
    }
  }
  for (const [owner, ofTree] of Map.groupBy(outermost(entries), (entry) => entry.owner)) {
    await remove(owner, ofTree).catch((error: unknown) => {
      call.signal?.throwIfAborted()
      failures.set(owner, error)
    })
  }
  return { removed, failures }
}

function editOf({ place, cid }: TreeEntry): TreeEdit {
  const path = unescapeName(place)
  return path === '/'
    ? { op: 'put', path, cid: EMPTY_FOLDER, overwrite: 'any', ifCid: cid }
    : { op: 'rm', path, force: true, everywhere: true, ifCid: cid }
}

/** Drops repeated entries, and those inside other entries. Removing them first would change the outer entry's CID. */
function outermost(entries: readonly TreeEntry[]): TreeEntry[] {
  const byKey = new Map(entries.map((entry) => [keyOfEntry(entry), entry]))
  const isInner = (entry: TreeEntry): boolean =>
    entry.place.matchAll(/%2F/g).some(({ index }) => {
      const place = entry.place.slice(0, index) || '%2F'
      return place !== entry.place && byKey.has(keyOfEntry({ ...entry, place }))
    })
  return [...byKey.values()].filter((entry) => !isInner(entry))
}
