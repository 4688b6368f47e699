/** The blocks of one upload of an owner, so that those which get no claim can be deleted again. Used by `view-content.ts`. */

import type { CidString } from '@quorate/client/api'
import { MultihashSet, parseCid } from '@quorate/ipfs/dag'
import type { CID } from 'multiformats/cid'

/** With more blocks, the smaller half is forgotten. So an upload cannot hide its content behind many small blocks. */
export const MAX_LISTED_BLOCKS = 65_536

/** Multihashes, and the sum of the lengths of their blocks. */
export interface UnclaimedBlocks {
  readonly blocks: readonly Uint8Array[]
  readonly bytes: number
}

export class ArrivedBlocks {
  #blocks: { readonly cid: CidString; readonly bytes: number }[] = []
  readonly #reached: MultihashSet | undefined

  /** @param isArchive - only a CAR file can have blocks that none of its roots leads to */
  constructor(isArchive: boolean) {
    this.#reached = isArchive ? new MultihashSet() : undefined
  }

  add(cid: CidString, bytes: number): void {
    if (this.#blocks.length === MAX_LISTED_BLOCKS)
      this.#blocks = this.#blocks.sort((a, b) => b.bytes - a.bytes).slice(0, MAX_LISTED_BLOCKS / 2)
    this.#blocks.push({ cid, bytes })
  }

  /** A root of the upload leads to this block. */
  reach(cid: CID): void {
    this.#reached?.add(cid)
  }

  /** @param mayBeClaimed - whether the roots may have a claim. Their blocks are then left out, because this peer may have the only copy */
  unclaimed(mayBeClaimed: boolean): UnclaimedBlocks {
    const blocks: Uint8Array[] = []
    let bytes = 0
    for (const block of mayBeClaimed && this.#reached === undefined ? [] : this.#blocks) {
      const cid = parseCid(block.cid)
      if (mayBeClaimed && this.#reached!.has(cid)) continue
      // A copy, because a message to the thread of the node would take all of a shared buffer.
      blocks.push(Uint8Array.from(cid.multihash.bytes))
      bytes += block.bytes
    }
    return { blocks, bytes }
  }
}
