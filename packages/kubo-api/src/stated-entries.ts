/**
 * Remembers the CIDs that `files/stat` has just reported. Kubo's API downloads a folder of a tree with `get` and such a
 * CID, and that download must end like `files/read` if the folder changes.
 */

import { BoundedMap } from '@quorate/base'
import type { CID } from 'multiformats/cid'
import type { TreeRead } from './commands.ts'

/** A later request for the CID has nothing to do with the tree, and may find the content on the IPFS network. */
const REMEMBER_MS = 60_000
const MAX_ENTRIES = 10_000

const entries = new BoundedMap<string, { readonly tree: TreeRead; readonly untilMs: number }>(MAX_ENTRIES)

export function noteStated(cid: CID, tree: TreeRead): void {
  entries.set(cid.toV1().toString(), { tree, untilMs: performance.now() + REMEMBER_MS })
}

export function statedTree(cid: CID): TreeRead | undefined {
  const entry = entries.size === 0 ? undefined : entries.get(cid.toV1().toString())
  return entry !== undefined && performance.now() < entry.untilMs ? entry.tree : undefined
}
