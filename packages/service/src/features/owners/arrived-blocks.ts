/**
 * Records the blocks of one upload by an owner, so that blocks which end up without a claim can be deleted afterwards.
 */

import { MultihashSet } from '@quorate/ipfs/dag'
import type { CID } from 'multiformats/cid'

/**
 * Maximum number of recorded blocks. When the list is full, the smaller half of the blocks is dropped from it. An
 * upload therefore cannot keep large blocks off the list by sending many small ones.
 */
export const MAX_LISTED_BLOCKS = 65_536

/** Blocks without a claim: their multihashes and their total size. */
export interface UnclaimedBlocks {
  readonly blocks: readonly Uint8Array[]
  readonly bytes: number
}

export class ArrivedBlocks {
  #blocks: { readonly multihash: Uint8Array; readonly bytes: number }[] = []
  readonly #reached: MultihashSet | undefined

  /**
   * @param isArchive - whether the sender has built the blocks, as for a CAR file. Only then can some be unreachable
   *   from the roots
   */
  constructor(isArchive: boolean) {
    this.#reached = isArchive ? new MultihashSet() : undefined
  }

  add(cid: CID, bytes: number): void {
    if (this.#blocks.length === MAX_LISTED_BLOCKS)
      this.#blocks = this.#blocks.sort((a, b) => b.bytes - a.bytes).slice(0, MAX_LISTED_BLOCKS / 2)
    // Copy the bytes, because sending a view to the IPFS node's thread would transfer its whole underlying buffer.
    this.#blocks.push({ multihash: new Uint8Array(cid.multihash.bytes), bytes })
  }

  /** Records that this block is reachable from a root of the upload. */
  reach(cid: CID): void {
    this.#reached?.add(cid)
  }

  /**
   * Returns the blocks that may be deleted.
   *
   * @param mayBeClaimed - whether a claim on the roots may have been committed. If so, the blocks reachable from the
   *   roots are left out, because this peer may have the only copy
   */
  unclaimed(mayBeClaimed: boolean): UnclaimedBlocks {
    const blocks: Uint8Array[] = []
    let bytes = 0
    for (const block of mayBeClaimed && this.#reached === undefined ? [] : this.#blocks) {
      if (mayBeClaimed && this.#reached!.hasBytes(block.multihash)) continue
      blocks.push(block.multihash)
      bytes += block.bytes
    }
    return { blocks, bytes }
  }
}
