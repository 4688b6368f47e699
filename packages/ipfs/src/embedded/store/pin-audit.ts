/**
 * Checks whether a pin is complete. Called by `upkeep.ts` and `pinner.ts` after the block store has lost blocks, and by
 * `pin-sizes.ts` to measure a pin.
 */

import type { CID } from 'multiformats/cid'
import { inlineBytes } from '../../dag/cids.ts'
import { CONCURRENT_VISITS, walkDag } from '../../dag/dag-walk.ts'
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
 *
 * @param onBlock - gets each block with its stored size, which is 0 for an inlined block. The blocks are then visited
 *   one at a time, so that it can slow the walk down.
 */
export async function isComplete(
  blocks: Pick<BlockStore, 'sizeOf' | 'read' | 'leaves'>,
  { cid: root, mode }: StoredPin,
  signal: AbortSignal,
  onBlock?: (cid: CID, bytes: number) => Promise<void>
): Promise<boolean> {
  const read = async (cid: CID): Promise<Uint8Array> => {
    const bytes = inlineBytes(cid) ?? (await blocks.read(cid, signal))
    if (bytes === undefined) throw MISSING
    return bytes
  }
  const visit = async (cid: CID): Promise<Uint8Array | undefined> => {
    const bytes = mode === 'direct' || blocks.leaves.isLeaf(cid) ? undefined : await read(cid)
    const size = inlineBytes(cid) === undefined ? (bytes?.length ?? blocks.sizeOf(cid)) : 0
    if (size === undefined) throw MISSING
    await onBlock?.(cid, size)
    return bytes
  }
  const concurrency = (): number => (onBlock === undefined ? CONCURRENT_VISITS : 1)
  try {
    if (mode === 'direct' || isLeafCodec(root)) await visit(root)
    else await walkDag({ root, seen: new NodeSet(), visit, reread: read, concurrency, signal })
    return true
  } catch (error) {
    if (error !== MISSING) throw error
    return false
  }
}
