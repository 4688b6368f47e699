/** The blocks of one upload of an owner, so that those which get no claim can be deleted again. Used by `view-content.ts`. */

import { blockKey } from '@quorate/ipfs/dag'
import type { CID } from 'multiformats/cid'

/** With more blocks, the smaller half is forgotten. So an upload cannot hide its content behind many small blocks. */
export const MAX_LISTED_BLOCKS = 65_536

/** Multihashes, and the sum of the lengths of their blocks. */
export interface UnclaimedBlocks {
  readonly blocks: readonly Uint8Array[]
  readonly bytes: number
}

export class ArrivedBlocks {
  /** By `blockKey`. */
  #blocks = new Map<string, { readonly bytes: number; isReached: boolean }>()

  add(cid: CID, bytes: number): void {
    if (this.#blocks.size === MAX_LISTED_BLOCKS)
      this.#blocks = new Map(
        [...this.#blocks].sort(([, a], [, b]) => b.bytes - a.bytes).slice(0, MAX_LISTED_BLOCKS / 2)
      )
    this.#blocks.set(blockKey(cid), { bytes, isReached: false })
  }

  /** A root of the upload leads to this block. */
  reach(cid: CID): void {
    const block = this.#blocks.get(blockKey(cid))
    if (block !== undefined) block.isReached = true
  }

  /** @param mayBeClaimed - whether the roots may have a claim. Their blocks are then left out, because this peer may have the only copy */
  unclaimed(mayBeClaimed: boolean): UnclaimedBlocks {
    const blocks: Uint8Array[] = []
    let bytes = 0
    for (const [key, block] of this.#blocks) {
      if (mayBeClaimed && block.isReached) continue
      blocks.push(Buffer.from(key, 'latin1'))
      bytes += block.bytes
    }
    return { blocks, bytes }
  }
}
