/**
 * Reads blocks in the thread pool, so that a slow read does not stall the node's other transfers. `block-server.ts`
 * uses it for all reads, and `block-loader.ts` uses it if the configuration lists disks. Created by `node.ts`.
 */

import type { CID } from 'multiformats/cid'
import type { BlockStore } from '../store/block-store.ts'
import { PackReader } from '../store/pack-reader.ts'

export class ServedBlocks {
  readonly #blocks: BlockStore
  readonly #packs: PackReader

  constructor(blocks: BlockStore) {
    this.#blocks = blocks
    this.#packs = new PackReader(blocks.packs.folder)
  }

  has(cid: CID): boolean {
    return this.#blocks.has(cid)
  }

  /**
   * Returns the size of a block, or undefined if the block is missing. The size normally comes from the index. The
   * block itself is read only if it is not written to disk yet, or was unreadable before.
   */
  sizeOf(cid: CID): number | undefined {
    return this.#blocks.locate(cid)?.bytes ?? this.#blocks.get(cid)?.length
  }

  /**
   * Reads several blocks. The result is undefined for a block that is missing or damaged. Any block that the fast path
   * does not deliver is read through the block store, because the store detects and reports lost blocks.
   */
  async readAll(cids: readonly CID[], signal: AbortSignal): Promise<(Uint8Array | undefined)[]> {
    this.#blocks.pace.noteUse()
    const places = cids.map((cid) => this.#blocks.locate(cid))
    const found = await this.#packs.readAll(places.filter((place) => place !== undefined))
    signal.throwIfAborted()
    return await Promise.all(
      cids.map(async (cid, at) => found.get(places[at]!) ?? (await this.#blocks.read(cid, signal)))
    )
  }

  close(): void {
    this.#packs.close()
  }
}
