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

/** Each owner has separate entries, so that no owner learns what is in the tree of somebody else. */
const keyOf = (cid: CID, owner = ''): string => `${cid.toV1()}/${owner}`

export function noteStated(cid: CID, owner: string | undefined, tree: TreeRead): void {
  entries.set(keyOf(cid, owner), { tree, untilMs: performance.now() + REMEMBER_MS })
}

export function statedTree(cid: CID, owner: string | undefined): TreeRead | undefined {
  const entry = entries.size === 0 ? undefined : entries.get(keyOf(cid, owner))
  return entry !== undefined && performance.now() < entry.untilMs ? entry.tree : undefined
}
