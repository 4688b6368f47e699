/** Reads blocks for `block-server.ts`, and those of listed disks for `block-loader.ts`, in the thread pool, so that a slow read does not stop the other transfers of the node. Created by `node.ts`. */

import type { CID } from 'multiformats/cid'
import type { BlockStore } from '../store/block-store.ts'
import { PackReader } from '../thread/pack-reader.ts'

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

  /** Undefined if the block is missing. Only a block that is not written yet, or was unreadable before, is read for this. */
  sizeOf(cid: CID): number | undefined {
    return this.#blocks.locate(cid)?.bytes ?? this.#blocks.get(cid)?.length
  }

  /** A block is undefined if it is missing or damaged. The store is asked in every case of doubt, because it reports losses. */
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
