/**
 * Reads blocks in the thread pool, so that a slow read does not stall the node's other transfers. `block-server.ts`
 * uses it for all reads, and `block-loader.ts` uses it if the configuration lists disks. Created by `node.ts`.
 */

import type { CID } from 'multiformats/cid'
import { blockKey } from '../../dag/cids.ts'
import type { BlockStore } from '../store/block-store.ts'
import type { PlaceOnDisk } from '../store/pack-files.ts'
import { PackReader } from '../store/pack-reader.ts'
import type { Publicity } from '../store/publicity.ts'

export interface ServedBlock {
  readonly cid: CID
  /** The size of the block. Undefined if it is missing. */
  readonly bytes?: number | undefined
  /** Undefined also if the block is not written to disk yet. */
  readonly place?: PlaceOnDisk | undefined
}

export class ServedBlocks {
  readonly #blocks: BlockStore
  readonly #packs: PackReader
  readonly #publicity: Pick<Publicity, 'isPublic'>

  constructor(blocks: BlockStore, publicity: Pick<Publicity, 'isPublic'>) {
    this.#publicity = publicity
    this.#blocks = blocks
    this.#packs = new PackReader(blocks.packs.folder)
  }

  find(cid: CID, onlyPublic = false): ServedBlock {
    if (onlyPublic && !this.#publicity.isPublic(blockKey(cid))) return { cid }
    const place = this.#blocks.locate(cid)
    return { cid, place, bytes: place?.bytes ?? this.#blocks.sizeOf(cid) }
  }

  /**
   * Reads blocks, of which neighbours share a buffer. The result is undefined for a block that `find` has not found, or
   * that is damaged. If a read fails, it is repeated through the block store, which detects and reports lost blocks.
   */
  async readAll(wanted: readonly ServedBlock[], signal: AbortSignal): Promise<(Uint8Array | undefined)[]> {
    this.#blocks.pace.noteUse()
    const found = await this.#packs.readAll(wanted.flatMap(({ place }) => place ?? []))
    signal.throwIfAborted()
    const all: (Uint8Array | undefined)[] = []
    for (const { cid, bytes, place } of wanted)
      all.push(found.get(place!) ?? (bytes === undefined ? undefined : await this.#blocks.read(cid, signal)))
    return all
  }

  close(): void {
    this.#packs.close()
  }
}
