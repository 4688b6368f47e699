/**
 * Finds the blocks that contain a byte range of a UnixFS file, for a CAR request with the parameter `entity-bytes`.
 */

import type { CID } from 'multiformats/cid'
import { BLOCK_WORK, unlimited } from './allowance.ts'
import { RAW, unpackCid } from './cids.ts'
import { LinkStack } from './link-stack.ts'
import { corrupt, memoryOfPart, type Part, partsOf } from './unixfs-content.ts'
import { type BlockSource, readNode } from './unixfs-node.ts'

const SKIPS_PER_TURN = 1024

/**
 * Yields the blocks that cover a byte range of a file, in depth-first order.
 *
 * @param hasDuplicates - if true, a block is yielded each time that a link leads to it. If false, it is yielded only
 *   once
 * @throws {IpfsRequestError} `corrupt` if a block does not have the size that its parent declares
 */
export async function* blocksOfRange(
  root: CID,
  { start: from, length }: { readonly start: number; readonly length: number },
  blocks: BlockSource,
  hasDuplicates: boolean
): AsyncGenerator<readonly [CID, Uint8Array]> {
  const { allowance = unlimited } = blocks
  const to = from + length
  const [yielded, walked] = [new LinkStack(allowance), new LinkStack(allowance)]
  /** A stack of the parts that remain to be read. The next part is at the end. */
  const waiting: Part[] = []
  /**
   * Reads a block, and pushes those of its children that overlap the range.
   *
   * @param size - the size that the parent declares for this block. Undefined for the root
   */
  const open = async (cid: CID, start: number, size?: number): Promise<Uint8Array> => {
    const bytes = await blocks.read(cid)
    const node = await readNode({ read: async () => bytes }, cid)
    const file = node instanceof Uint8Array || node.type !== 'file' ? undefined : node
    if (size !== undefined && size !== (cid.code === RAW ? bytes.length : file?.size)) throw corrupt(cid)
    const parts = file === undefined || length === 0 ? [] : partsOf(cid, file, start, from, to)
    for (const part of parts.reverse()) waiting.push(part)
    allowance.hold(parts.reduce((sum, part) => sum + memoryOfPart(part), 0))
    return bytes
  }
  yield [root, await open(root, 0)]
  let skipCount = 0
  for (let part = waiting.pop(); part !== undefined; part = waiting.pop()) {
    allowance.hold(-memoryOfPart(part))
    const { link, start, size } = part
    const cid = unpackCid(link)
    // A file can contain the same subtree several times. A repetition is skipped only if both it and an earlier
    // occurrence lie completely inside the range. An occurrence that crosses an end of the range is walked only in
    // part, so another occurrence may need children that have not been yielded yet.
    if (!hasDuplicates && start >= from && start + size <= to && !walked.see(cid)) {
      if (++skipCount % SKIPS_PER_TURN === 0) await allowance.turn(BLOCK_WORK)
      continue
    }
    const bytes = await open(cid, start, size)
    if (hasDuplicates || yielded.see(cid)) yield [cid, bytes]
  }
}
