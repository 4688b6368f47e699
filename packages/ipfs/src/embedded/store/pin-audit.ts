/**
 * Checks whether a pin is still complete after the block store has lost blocks. Called by `upkeep.ts` and `pinner.ts`.
 */

import type { CID } from 'multiformats/cid'
import { inlineBytes } from '../../dag/cids.ts'
import { walkDag } from '../../dag/dag-walk.ts'
import { isLeafCodec } from '../../dag/links.ts'
import { NodeSet } from '../../dag/multihash-set.ts'
import type { BlockStore } from './block-store.ts'
import type { StoredPin } from './pin-store.ts'

/**
 * This error is created once and reused, because one lost pack can affect a million pins and creating errors is slow.
 */
const MISSING = new Error('a block is missing')

/**
 * Whether the store has all blocks of a pin. Blocks that are known to be leaves are only checked for existence, not
 * read.
 */
export async function isComplete(
  blocks: Pick<BlockStore, 'has' | 'read' | 'leaves'>,
  { cid: root, mode }: StoredPin,
  signal: AbortSignal
): Promise<boolean> {
  const isHere = (cid: CID): boolean => inlineBytes(cid) !== undefined || blocks.has(cid)
  if (mode === 'direct' || isLeafCodec(root)) return isHere(root)
  const read = async (cid: CID): Promise<Uint8Array> => {
    const bytes = inlineBytes(cid) ?? (await blocks.read(cid, signal))
    if (bytes === undefined) throw MISSING
    return bytes
  }
  const visit = async (cid: CID): Promise<Uint8Array | undefined> => {
    if (!blocks.leaves.isLeaf(cid)) return await read(cid)
    if (!isHere(cid)) throw MISSING
    return undefined
  }
  try {
    await walkDag({ root, seen: new NodeSet(), visit, reread: read, signal })
    return true
  } catch (error) {
    if (error !== MISSING) throw error
    return false
  }
}
