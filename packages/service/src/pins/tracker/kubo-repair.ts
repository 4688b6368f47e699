/**
 * Repairs a copy that is stored in Kubo. Kubo reports a CID as pinned even if its blocks are missing or damaged, so
 * pinning it again would repair nothing. Instead, the repair reads the whole DAG, which makes Kubo fetch the missing
 * blocks. Called by `run.ts` and `own-copies.ts`.
 *
 * A damaged block makes the repair fail until an operator has fixed it, because Kubo neither overwrites an existing
 * block nor deletes a pinned block.
 */

import type { IpfsConnector, PinProgress, PinRoot } from '@quorate/ipfs'
import { inlineBytes, matchesCid, NodeSet, parseCid, walkDag } from '@quorate/ipfs/dag'
import type { CID } from 'multiformats/cid'

const CONCURRENT_BLOCKS = 4
const MAX_REMEMBERED = 10_000

/**
 * Makes Kubo fetch the missing blocks of a pin. Does nothing on the embedded node, which discards a damaged block as
 * soon as it finds one.
 *
 * @throws if a block is damaged
 */
export type KuboRepair = (
  root: PinRoot,
  signal: AbortSignal,
  onProgress: (progress: PinProgress) => void
) => Promise<void>

export function createKuboRepair(connector: IpfsConnector): KuboRepair {
  /**
   * For each root, the damaged block that made the last attempt fail. A retry reads this block first, so that it fails
   * early if the block is still damaged.
   */
  const damaged = new Map<string, CID>()
  return async ({ cid, mode }, signal, onProgress) => {
    if (connector.embedded !== undefined) return
    let blocks = 0
    const visit = async (block: CID, visitSignal: AbortSignal): Promise<Uint8Array> => {
      const bytes =
        inlineBytes(block) ??
        (await connector.getBlock(block.toString(), { signal: visitSignal, privacy: 'published' }))
      if (inlineBytes(block) === undefined && !matchesCid(block, bytes)) {
        if (damaged.size >= MAX_REMEMBERED) damaged.clear()
        damaged.set(cid, block)
        throw new Error(`block ${block} is damaged in Kubo. Run "ipfs repo verify --heal" there, and then "recover"`)
      }
      onProgress({ blocks: ++blocks, bytes: 0 })
      return bytes
    }
    const root = parseCid(cid)
    await visit(damaged.get(cid) ?? root, signal)
    damaged.delete(cid)
    if (mode === 'direct') await visit(root, signal)
    else
      await walkDag({ root, seen: new NodeSet(), visit, reread: visit, concurrency: () => CONCURRENT_BLOCKS, signal })
  }
}
