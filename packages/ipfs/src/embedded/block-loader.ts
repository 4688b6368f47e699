/**
 * Gets blocks for the requests to the embedded node. A block comes from the disk if it is there. Otherwise it is fetched
 * from other nodes and stored, without a pin.
 */

import type { Logger } from '@quorate/base'
import type { CID } from 'multiformats/cid'
import { isOnlyUse, LARGE_BLOCK_BYTES } from '../dag/block-buffers.ts'
import { assertHashKnown, inlineBytes, parseCid, unpackCid } from '../dag/cids.ts'
import { IpfsRequestError } from '../errors.ts'
import type { CidString } from '../types.ts'
import type { BlockWriter } from './block-writer.ts'
import type { AskStrangers } from './exchange/exchange.ts'
import type { ServedBlocks } from './exchange/served-blocks.ts'
import type { Network } from './network.ts'
import type { BlockStore } from './store/block-store.ts'
import type { Garbage } from './store/garbage.ts'
import type { Place } from './store/pack-format.ts'

/** How long a garbage collection waits for a missing or damaged pinned block to be fetched. */
const RESTORE_TIMEOUT_MS = 30_000
/** The same while no other node is connected. */
const RESTORE_ALONE_TIMEOUT_MS = 1000

export interface BlockLoaderComponents {
  readonly blocks: BlockStore
  readonly served: ServedBlocks
  readonly garbage: Garbage
  readonly writer: BlockWriter
  readonly network: () => Network
  readonly logger: Logger
}

export class BlockLoader {
  readonly #parts: BlockLoaderComponents

  constructor(components: BlockLoaderComponents) {
    this.#parts = components
  }

  /** See `IpfsConnector.getBlock`. */
  async getBlock(cidString: CidString, isLocal: boolean, signal: AbortSignal): Promise<Uint8Array> {
    const { blocks } = this.#parts
    const cid = parseCid(cidString)
    if (!isLocal) return this.read(cid, signal)
    blocks.pace.noteUse()
    const bytes = inlineBytes(cid) ?? (await blocks.read(cid, signal))
    if (bytes === undefined) throw new IpfsRequestError(`block ${cid} is not on this node`, 'not-found')
    return bytes
  }

  /**
   * Reads a block from disk, or fetches it from other nodes.
   *
   * @param supply - asks strangers for the block, on behalf of a pin
   */
  readonly read = async (cid: CID, signal: AbortSignal, supply?: AskStrangers): Promise<Uint8Array> => {
    const { blocks, garbage, served } = this.#parts
    const inline = inlineBytes(cid)
    if (inline !== undefined) return inline
    assertHashKnown(cid)
    blocks.pace.noteUse()
    garbage.touchForRead(cid)
    // On a listed disk each read waits for another thread, and in the pool several can wait at once.
    const [found] =
      blocks.packs.listed.length > 0 ? await served.readAll([cid], signal) : [await blocks.read(cid, signal)]
    if (found !== undefined) return found
    const fetched = await this.fetch(cid, signal, 'read', supply)
    // The result may move to the main thread. It is copied if others have waited for it too, or if its memory has more blocks.
    return isOnlyUse(fetched) ? fetched : new Uint8Array(fetched)
  }

  /**
   * Fetches a block from other nodes and stores it.
   *
   * @param purpose - `repair`: the block replaces a lost one. `storage_max` is then ignored, because the lost bytes may still
   * count towards it, and a garbage collection may need the block
   */
  async fetch(
    cid: CID,
    signal: AbortSignal,
    purpose: 'read' | 'pin' | 'repair',
    supply?: AskStrangers
  ): Promise<Uint8Array> {
    const { writer } = this.#parts
    const isRepair = purpose === 'repair'
    writer.assertNotErased(cid)
    const network = this.#parts.network()
    const ask = supply ?? network.supplyOfReads
    const data = await network.exchange.want(cid, signal, isRepair ? ask : network.unlessDenied(ask))
    const isCold = purpose === 'pin' || data.length >= LARGE_BLOCK_BYTES
    await (isRepair ? writer.put(cid, data, true) : writer.store(cid, data, isCold))
    return data
  }

  /** Fetches a pinned block that a garbage collection has found to be missing or damaged. */
  async restore(cid: CID, signal: AbortSignal): Promise<Uint8Array> {
    this.#parts.logger.warn({ cid: cid.toString() }, 'a pinned block is missing or damaged and is fetched again')
    const timeout = AbortSignal.timeout(
      this.#parts.network().peers().length === 0 ? RESTORE_ALONE_TIMEOUT_MS : RESTORE_TIMEOUT_MS
    )
    try {
      return await this.fetch(cid, AbortSignal.any([signal, timeout]), 'repair')
    } catch (cause) {
      signal.throwIfAborted()
      throw new IpfsRequestError(`pinned block ${cid} is missing here, and no other node sends it`, 'corrupt', {
        cause
      })
    }
  }

  /**
   * Returns where blocks are in the packs, so that `thread/pack-reader.ts` can read them on the main thread. A running
   * garbage collection keeps these blocks, like all blocks that are read.
   *
   * @param cids - as `packCid` makes them
   */
  locate(cids: readonly string[]): (Place | undefined)[] {
    const { blocks, garbage } = this.#parts
    blocks.pace.noteUse()
    return cids.map((packed) => {
      const cid = unpackCid(packed)
      garbage.touchForRead(cid)
      return blocks.locate(cid)
    })
  }

  /** Returns the CIDs whose block this node or one of its sources has. */
  async findNear(cids: readonly CidString[]): Promise<readonly CidString[]> {
    const isNear = async (text: CidString): Promise<boolean> => {
      const cid = parseCid(text)
      return inlineBytes(cid) !== undefined || this.#parts.blocks.has(cid) || (await this.#parts.network().isNear(cid))
    }
    const near = await Promise.all(cids.map(isNear))
    return cids.filter((_cid, at) => near[at])
  }

  /** See `EmbeddedFeatures.isOutOfReach`. */
  async isOutOfReach(text: CidString): Promise<boolean> {
    const cid = parseCid(text)
    return (await this.#parts.network().isOutOfReach(cid)) && !this.#parts.blocks.has(cid)
  }
}
