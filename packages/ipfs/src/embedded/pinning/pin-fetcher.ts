/**
 * Walks the DAG of a pin, and fetches the blocks that this node lacks. Called by `pinner.ts`, which then writes the
 * pin.
 *
 * With a table of reference counts (`store/count-tables.ts`), the walk counts each link and descends only to the DAG
 * nodes that the table did not have. A second walk then removes the links of the previous version in the same way.
 */

import type { Logger } from '@quorate/base'
import type { CID } from 'multiformats/cid'
import type { PinProgress } from '../../connector.ts'
import { assertHashKnown, inlineBytes } from '../../dag/cids.ts'
import { CONCURRENT_VISITS, walkDag } from '../../dag/dag-walk.ts'
import { assertCodecKnown, isLeafCodec, mayHaveLinks } from '../../dag/links.ts'
import { NodeSet } from '../../dag/multihash-set.ts'
import type { ReadBlock } from '../../dag/unixfs.ts'
import type { FetchedBlock } from '../reading/block-loader.ts'
import { type BlockCounts, StaleTableError } from '../store/block-counts.ts'
import type { BlockStore } from '../store/block-store.ts'
import type { TableMove } from '../store/count-tables.ts'
import type { Garbage } from '../store/garbage.ts'
import { SizeCount } from '../store/pin-sizes.ts'
import type { StoredPin } from '../store/pin-store.ts'
import { SharedLinks } from '../store/shared-links.ts'
import type { Bandwidth } from './bandwidth.ts'

/**
 * Maximum number of blocks that all pins together request at a time. The running pins divide this number among
 * themselves, so many pins need no more memory than a few.
 */
const MAX_FETCHES = 320
/** How often the progress of a pin is reported. */
const PROGRESS_INTERVAL_MS = 50
/** A version with more new DAG nodes than this is announced like an unrelated pin. */
const MAX_ADDED_NODES = 50_000
/** Makes a walk visit a DAG node once for each link to it, so that the links can be counted. */
const EVERY_LINK = { add: () => true }

/**
 * The limits of a small DAG. Hundreds of these are fetched at a time, so each may need only little memory for its
 * links, and may request only few blocks at a time.
 */
const SMALL = { blocks: 32, bytes: 1024 * 1024, linkBytes: 2048, wants: 2 }
/** Ends the fetch of a DAG that is not small. It is created once, because creating an error is slow. */
const NOT_SMALL = new Error('the DAG needs an ordinary pin')

export type FetchBlock = (cid: CID, signal: AbortSignal) => Promise<FetchedBlock>

export interface WalkOptions {
  /** The table that says which branches can be skipped. Its counts are changed to those of this pin. */
  readonly move?: Pick<TableMove, 'counts' | 'from'> | undefined
  /** Whether to throw `NOT_SMALL` as soon as the DAG exceeds the limits of a small one. */
  readonly isSmall?: boolean
  /** Called for each block that the walk does not skip, once the store has it. */
  readonly onStored?: ((cid: CID) => void) | undefined
}

export interface FetchedDag {
  /** The size of the pin. */
  readonly bytes: number
  /** The DAG nodes that the previous version did not have. Undefined if there is no such version, or they are many. */
  readonly added?: NodeSet | undefined
}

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

  /** Whether the rate of fetching is limited. */
  get isThrottled(): boolean {
    return Number.isFinite(this.#components.bandwidth.usefulWants)
  }

  /**
   * Fetches all missing blocks of a pin. Resolves when the block store has every block, although the blocks may not be
   * durable yet.
   *
   * @param fetch - fetches one missing block and stores it
   */
  async fetchAll(
    { cid: root, mode }: StoredPin,
    fetch: FetchBlock,
    signal: AbortSignal,
    onProgress: (progress: PinProgress) => void,
    { move, isSmall = false, onStored }: WalkOptions = {}
  ): Promise<FetchedDag> {
    const { blocks: store, bandwidth, logger } = this.#components
    const counts = move?.counts
    using counted = this.#components.garbage.newSet()
    const size = counts ?? new SizeCount(counted)
    const shared = move?.from && new SharedLinks(move.counts, move.from, (cid) => this.#readOld(cid, signal))
    let seen: NodeSet | undefined
    let added = move?.from === undefined ? undefined : new NodeSet()
    let blocks = 0
    let bytes = 0
    let unreadBlocks = 0
    // Progress is reported on a timer instead of for each block, because a message to the main thread costs more than
    // processing a small block.
    let reporting: NodeJS.Timeout | undefined
    const report = () => {
      clearTimeout(reporting)
      reporting = undefined
      onProgress({ blocks, bytes, unreadBlocks })
    }
    const noteUnread = (): void => {
      blocks++
      unreadBlocks++
      reporting ??= setTimeout(report, PROGRESS_INTERVAL_MS)
    }
    const visit = async (cid: CID, visitSignal: AbortSignal): Promise<Uint8Array | undefined> => {
      if (isSmall && (blocks >= SMALL.blocks || bytes > SMALL.bytes)) throw NOT_SMALL
      if (counts?.isFull === true) await counts.makeRoom()
      if (store.labels.isFull) await store.commit()
      if (counts?.up(cid) === false) {
        // In a new table, only this walk can have counted the node. Otherwise the branch is skipped without a check.
        if (move?.from !== undefined) noteUnread()
        return undefined
      }
      if (added?.add(cid) === true && added.size > MAX_ADDED_NODES) added = undefined
      this.#components.assertNotErased(cid)
      const inline = inlineBytes(cid)
      if (inline !== undefined) return inline
      assertHashKnown(cid)
      assertCodecKnown(cid)
      this.#components.garbage.touch(cid)
      let blockBytes = store.sizeOf(cid)
      const isLeaf = blockBytes !== undefined && store.leaves.isLeaf(cid)
      if (isLeaf) unreadBlocks++
      let data = blockBytes === undefined || isLeaf ? undefined : await store.read(cid, visitSignal)
      const isMissing = data === undefined && !isLeaf
      if (isMissing) {
        if (blockBytes !== undefined)
          logger.warn({ cid: cid.toString() }, 'a block on disk is damaged and is fetched again')
        ;({ size: blockBytes, bytes: data } = await fetch(cid, visitSignal))
        bytes += blockBytes
      }
      onStored?.(cid)
      size.add(cid, blockBytes!)
      blocks++
      if (!isSmall) reporting ??= setTimeout(report, PROGRESS_INTERVAL_MS)
      if (data !== undefined && shared !== undefined) await shared.before(cid, data)
      if (isSmall && data !== undefined && data.length > SMALL.linkBytes && mayHaveLinks(cid, data)) throw NOT_SMALL
      if (isMissing && this.isThrottled) await bandwidth.spend(blockBytes!, visitSignal)
      return data
    }
    // Small DAGs are not counted, because hundreds of them would leave a large DAG with one request at a time.
    if (!isSmall) this.#fetching++
    try {
      // The root is visited first, because many DAGs have no other block, and setting up a walk costs more than that.
      signal.throwIfAborted()
      let rootBytes = await visit(root, signal)
      if (rootBytes !== undefined && mode !== 'direct' && !isLeafCodec(root)) {
        const visitBelow: typeof visit = (cid, visitSignal) => {
          const known = rootBytes
          rootBytes = undefined
          return known === undefined ? visit(cid, visitSignal) : Promise.resolve(known)
        }
        seen = counts === undefined ? new NodeSet() : undefined
        const reread = (cid: CID, rereadSignal: AbortSignal) => this.#components.read(cid, rereadSignal)
        const concurrency = () =>
          Math.min(
            Math.max(CONCURRENT_VISITS, this.#components.usefulWants()),
            Math.ceil(Math.min(MAX_FETCHES, bandwidth.usefulWants) / this.#fetching)
          )
        const skips = (link: string): boolean => {
          const isShared = shared?.count(link, 1) === true
          if (isShared) noteUnread()
          return isShared
        }
        const walk = { root, seen: seen ?? EVERY_LINK, skips, visit: visitBelow, reread, signal }
        await walkDag({ ...walk, concurrency: isSmall ? () => SMALL.wants : concurrency })
      }
      if (move?.from !== undefined) await this.#countDown(move.from, move.counts, shared!, signal, noteUnread)
      if (isSmall || reporting !== undefined) report()
      return { bytes: size.bytes, added }
    } finally {
      if (!isSmall) this.#fetching--
      seen?.clear()
      clearTimeout(reporting)
    }
  }

  async #readOld(cid: CID, signal: AbortSignal): Promise<Uint8Array | undefined> {
    const { blocks } = this.#components
    return blocks.leaves.isLeaf(cid) ? undefined : await blocks.read(cid, signal)
  }

  /** Removes the links of the previous version from the counts. It reads only the blocks that have lost all links. */
  async #countDown(
    root: CID,
    counts: BlockCounts,
    shared: SharedLinks,
    signal: AbortSignal,
    onRemoved: () => void
  ): Promise<void> {
    const { blocks } = this.#components
    const read = async (cid: CID): Promise<Uint8Array> => {
      const bytes = inlineBytes(cid) ?? shared.take(cid) ?? (await blocks.read(cid, signal))
      if (bytes === undefined) throw new StaleTableError(`block ${cid} of the previous version is missing`)
      return bytes
    }
    const visit = async (cid: CID): Promise<Uint8Array | undefined> => {
      if (counts.isFull) await counts.makeRoom()
      if (!counts.down(cid)) return undefined
      onRemoved()
      return blocks.leaves.isLeaf(cid) ? undefined : await read(cid)
    }
    const skips = (link: string): boolean => shared.count(link, -1)
    await walkDag({ root, seen: EVERY_LINK, skips, visit, reread: read, concurrency: () => 1, signal })
    await shared.finish()
  }
}
