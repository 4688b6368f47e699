/**
 * The part of a repair that only Kubo needs, because it lists a pin whatever has become of its blocks. This reads the DAG, and lets Kubo fetch the blocks that
 * are missing. A damaged block fails the repair until an operator has healed it: Kubo neither overwrites a block that it has, nor deletes a pinned one.
 * Called by `runner.ts` and `own-copies.ts`.
 */

import type { IpfsConnector, PinProgress, PinRoot } from '@quorate/ipfs'
import { inlineBytes, matchesCid, NodeSet, parseCid, walkDag } from '@quorate/ipfs/dag'
import type { CID } from 'multiformats/cid'

const CONCURRENT_BLOCKS = 4
const MAX_REMEMBERED = 10_000

/** Does nothing on the embedded node, which drops a damaged block when it finds one. @throws if a block is damaged */
export type KuboRepair = (
  root: PinRoot,
  signal: AbortSignal,
  onProgress: (progress: PinProgress) => void
) => Promise<void>

export function createKuboRepair(connector: IpfsConnector): KuboRepair {
  /** The block at which the last attempt has failed, by root. It is read first, so that a retry does not read all others in vain. */
  const damaged = new Map<string, CID>()
  return async ({ cid, mode }, signal, onProgress) => {
    if (connector.embedded !== undefined) return
    let blocks = 0
    const visit = async (block: CID, visitSignal: AbortSignal): Promise<Uint8Array> => {
      const bytes = inlineBytes(block) ?? (await connector.getBlock(block.toString(), { signal: visitSignal }))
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
