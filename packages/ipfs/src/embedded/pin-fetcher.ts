/**
 * Walks the DAG of a pin, and fetches the blocks that this node lacks. Called by `pinner.ts`, which then writes the
 * pin.
 */

import type { Logger } from '@quorate/base'
import type { CID } from 'multiformats/cid'
import type { PinProgress } from '../connector.ts'
import { returnPiece } from '../dag/block-buffers.ts'
import { assertHashKnown, inlineBytes } from '../dag/cids.ts'
import { CONCURRENT_VISITS, walkDag } from '../dag/dag-walk.ts'
import { assertCodecKnown, isLeafCodec, mayHaveLinks } from '../dag/links.ts'
import { NodeSet } from '../dag/multihash-set.ts'
import type { ReadBlock } from '../dag/unixfs.ts'
import type { Bandwidth } from './bandwidth.ts'
import type { BlockStore } from './store/block-store.ts'
import type { Garbage } from './store/garbage.ts'
import { SizeCount } from './store/pin-sizes.ts'
import type { StoredPin } from './store/pin-store.ts'

/**
 * Maximum number of blocks that all pins together request at a time. The running pins divide this number among
 * themselves, so many pins need no more memory than a few.
 */
const MAX_FETCHES = 320
/** How often the progress of a pin is reported. */
const PROGRESS_INTERVAL_MS = 50

export interface PinFetcherComponents {
  readonly blocks: BlockStore
  readonly garbage: Garbage
  /** Reads a block from disk, or fetches it from other nodes if it is not there. */
  readonly read: ReadBlock
  /**
   * Returns how many blocks should be requested at a time to keep the network busy. A value below `CONCURRENT_VISITS`
   * has no effect.
   */
  readonly usefulWants: () => number
  readonly assertNotErased: (cid: CID) => void
  readonly bandwidth: Bandwidth
  readonly logger: Logger
}

export class PinFetcher {
  readonly #components: PinFetcherComponents
  /** The number of pins that are being fetched. */
  #fetching = 0

  constructor(components: PinFetcherComponents) {
    this.#components = components
  }

  /**
   * Fetches all missing blocks of a pin. Resolves when the block store has every block, although the blocks may not be
   * durable yet.
   *
   * @param fetch - fetches one missing block and stores it
   * @returns the size of the pin in bytes
   */
  async fetchAll(
    { cid: root, mode }: StoredPin,
    fetch: ReadBlock,
    signal: AbortSignal,
    onProgress: (progress: PinProgress) => void
  ): Promise<number> {
    const { bandwidth } = this.#components
    const size = new SizeCount()
    let blocks = 0
    let bytes = 0
    let unreadBlocks = 0
    // Progress is reported on a timer instead of for each block, because a message to the main thread costs more than
    // processing a small block.
    let reporting: NodeJS.Timeout | undefined
    const report = () => {
      reporting = undefined
      onProgress({ blocks, bytes, unreadBlocks })
    }
    const visit = async (cid: CID, visitSignal: AbortSignal): Promise<Uint8Array | undefined> => {
      this.#components.assertNotErased(cid)
      const inline = inlineBytes(cid)
      if (inline !== undefined) return inline
      assertHashKnown(cid)
      assertCodecKnown(cid)
      this.#components.garbage.touch(cid)
      let data: Uint8Array | undefined
      let isFetched = false
      const storedBytes = this.#components.blocks.sizeOf(cid)
      const isHere = storedBytes !== undefined
      const isLeaf = isHere && this.#components.blocks.leaves.isLeaf(cid)
      if (isLeaf) unreadBlocks++
      if (isHere && !isLeaf) data = await this.#components.blocks.read(cid, visitSignal)
      if (data === undefined && !isLeaf) {
        if (isHere)
          this.#components.logger.warn({ cid: cid.toString() }, 'a block on disk is damaged and is fetched again')
        data = await fetch(cid, visitSignal)
        bytes += data.byteLength
        isFetched = true
      }
      size.add(cid, data?.byteLength ?? storedBytes!)
      blocks++
      reporting ??= setTimeout(report, PROGRESS_INTERVAL_MS)
      if (!isFetched) return data
      const { length } = data!
      const hasLinks = mayHaveLinks(cid, data!)
      if (!hasLinks) returnPiece(data!)
      await bandwidth.spend(length, visitSignal)
      return hasLinks ? data : undefined
    }
    this.#fetching++
    try {
      if (mode === 'direct' || isLeafCodec(root)) await visit(root, signal)
      else {
        const reread = (cid: CID, rereadSignal: AbortSignal) => this.#components.read(cid, rereadSignal)
        const concurrency = () =>
          Math.min(
            Math.max(CONCURRENT_VISITS, this.#components.usefulWants()),
            Math.ceil(Math.min(MAX_FETCHES, bandwidth.usefulWants) / this.#fetching)
          )
        await walkDag({ root, seen: new NodeSet(), visit, reread, concurrency, signal })
      }
      if (reporting !== undefined) report()
      return size.bytes
    } finally {
      this.#fetching--
      clearTimeout(reporting)
    }
  }
}
