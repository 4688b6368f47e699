/** Keeps the blocks that a source has sent before they were requested (`block-server.ts`). Used by `block-client.ts`. */

import type { CID } from 'multiformats/cid'
import { blockKey, matchesCid } from '../../dag/cids.ts'

/** The maximum size of all blocks. */
const AHEAD_BYTES = 4 * 1024 * 1024

/** The blocks are verified when they are used. New ones replace the oldest. */
export class AheadBlocks {
  readonly #blocks = new Map<string, Uint8Array>()
  #bytes = 0

  add(cid: CID, bytes: Uint8Array): void {
    if (bytes.length > AHEAD_BYTES / 4) return
    this.#remove(blockKey(cid))
    // Copied, because the bytes are part of a larger message that would stay in memory.
    this.#blocks.set(blockKey(cid), new Uint8Array(bytes))
    this.#bytes += bytes.length + 200
    for (const key of this.#blocks.keys()) {
      if (this.#bytes <= AHEAD_BYTES) break
      this.#remove(key)
    }
  }

  take(cid: CID): Uint8Array | undefined {
    if (this.#blocks.size === 0) return undefined
    const key = blockKey(cid)
    const bytes = this.#blocks.get(key)
    this.#remove(key)
    return bytes !== undefined && matchesCid(cid, bytes) ? bytes : undefined
  }

  #remove(key: string): void {
    const bytes = this.#blocks.get(key)
    if (bytes === undefined) return
    this.#blocks.delete(key)
    this.#bytes -= bytes.length + 200
  }
}
