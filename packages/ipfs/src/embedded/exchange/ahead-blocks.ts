/**
 * Caches the blocks that another node has sent ahead of time, before they were requested (see `block-server.ts`). Used
 * by `block-client.ts`.
 */

import type { CID } from 'multiformats/cid'
import { blockKey, matchesCid } from '../../dag/cids.ts'

/** Maximum total size of the cached blocks. */
const AHEAD_BYTES = 4 * 1024 * 1024

/**
 * A cache of blocks that were received without being requested. A block is verified when it is taken out. When the
 * cache is full, the oldest blocks are evicted.
 */
export class AheadBlocks {
  readonly #blocks = new Map<string, Uint8Array>()
  #bytes = 0

  add(cid: CID, bytes: Uint8Array): void {
    if (bytes.length > AHEAD_BYTES / 4) return
    this.#remove(blockKey(cid))
    // The bytes are copied, because they are part of a larger message that would otherwise stay in memory.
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
