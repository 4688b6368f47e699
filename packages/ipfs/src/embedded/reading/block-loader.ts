/**
 * Loads the blocks that requests to the embedded node need. A block is read from disk if it is there. Otherwise it is
 * fetched from other nodes and stored, without being pinned.
 */

import { errorCode, type Logger } from '@quorate/base'
import type { CID } from 'multiformats/cid'
import type { ReadPrivacy } from '../../connector.ts'
import { copyOfBlock, LARGE_BLOCK_BYTES } from '../../dag/block-buffers.ts'
import { assertHashKnown, blockKey, builtInBytes, parseCid, rawCidOf } from '../../dag/cids.ts'
import { isPlainLeaf } from '../../dag/links.ts'
import { IpfsRequestError } from '../../errors.ts'
import type { CidString } from '../../types.ts'
import type { AskStrangers, Fallback } from '../exchange/exchange.ts'
import type { ServedBlocks } from '../exchange/served-blocks.ts'
import type { Network } from '../network/network.ts'
import type { BlockWriter } from '../receiving/block-writer.ts'
import type { BlockStore } from '../store/block-store.ts'
import type { Garbage } from '../store/garbage.ts'
import type { Located } from '../store/pack-reader.ts'
import type { Publicity } from '../store/publicity.ts'

/** How long a garbage collection waits for a missing or damaged pinned block to be fetched. */
const RESTORE_TIMEOUT_MS = 30_000
/** How long a garbage collection waits for a missing or damaged pinned block if no other node is connected. */
const RESTORE_ALONE_TIMEOUT_MS = 1000

export interface BlockLoaderComponents {
  readonly blocks: BlockStore
  readonly served: ServedBlocks
  readonly garbage: Garbage
  readonly writer: BlockWriter
  readonly publicity: Publicity
  readonly network: () => Network
  readonly logger: Logger
}

/** A block that was fetched. A pin does not get the bytes of a plain leaf. */
export interface FetchedBlock {
  readonly size: number
  readonly bytes: Uint8Array | undefined
}

export class BlockLoader {
  readonly #parts: BlockLoaderComponents

  constructor(components: BlockLoaderComponents) {
    this.#parts = components
  }

  /** Implements `IpfsConnector.getBlock`. With `isLocal`, a missing block is an error instead of being fetched. */
  async getBlock(
    cidString: CidString,
    isLocal: boolean,
    signal: AbortSignal,
    privacy?: ReadPrivacy
  ): Promise<Uint8Array> {
    const { blocks, publicity, network } = this.#parts
    const cid = parseCid(cidString)
    if (!isLocal && privacy !== 'only-public') {
      const bytes = await this.read(cid, signal, network().supplyOfReads(privacy))
      if (privacy === 'published' && blocks.has(cid)) publicity.publish(cid)
      return bytes
    }
    blocks.pace.noteUse()
    const isWithheld = privacy === 'only-public' && !publicity.isPublic(blockKey(cid))
    const bytes = builtInBytes(cid) ?? (isWithheld ? undefined : await blocks.read(cid, signal))
    if (bytes === undefined) throw new IpfsRequestError(`block ${cid} is not on this node`, 'not-found')
    return bytes
  }

  /**
   * Reads a block from disk. If the block is not there, fetches it from other nodes and stores it.
   *
   * @param supply - requests the block if the sources do not send it
   * @param mustStore - whether the read fails if there is no room for the block. Otherwise the copy is only a cache
   */
  readonly read = async (
    cid: CID,
    signal: AbortSignal,
    supply?: AskStrangers,
    mustStore = false
  ): Promise<Uint8Array> => {
    const { blocks, garbage, served } = this.#parts
    const known = builtInBytes(cid)
    if (known !== undefined) return known
    assertHashKnown(cid)
    blocks.pace.noteUse()
    garbage.touchForRead(cid)
    // If the configuration lists disks, `blocks.read` hands each read to another thread and waits for it, so only one
    // read runs at a time. `served.readAll` is used instead, because it runs several reads at once in the thread pool.
    const [found] =
      blocks.packs.listed.length > 0
        ? await served.readAll([served.find(cid)], signal)
        : [await blocks.read(cid, signal)]
    return found ?? (await this.fetch(cid, signal, 'read', supply, mustStore)).bytes!
  }

  /**
   * Fetches a block from other nodes and stores it.
   *
   * @param purpose - why the block is needed. `repair` means that it replaces a lost block. A repair stores the block
   *   even if the repository has reached `storage_max`. One reason is that the lost copy may still count towards that
   *   limit. The other is that garbage collection may have to read the block before it can free any space.
   */
  async fetch(
    cid: CID,
    signal: AbortSignal,
    purpose: 'read' | 'pin' | 'repair',
    supply?: Fallback,
    mustStore = true
  ): Promise<FetchedBlock> {
    const { blocks, writer } = this.#parts
    const isRepair = purpose === 'repair'
    writer.assertNotErased(cid)
    const network = this.#parts.network()
    const ask = supply ?? network.supplyOfReads()
    let isStored = false
    const isCold = (size: number): boolean => purpose !== 'read' || size >= LARGE_BLOCK_BYTES
    // The block goes from its batch straight into the store, unless it must wait for a collection to make room.
    const take = (lent: Uint8Array): FetchedBlock => {
      isStored = isRepair || writer.hasRoomFor(lent)
      if (isStored) writer.add(cid, lent, isCold(lent.length))
      const isNeeded = !isStored || purpose !== 'pin' || !isPlainLeaf(cid, lent)
      return { size: lent.length, bytes: isNeeded ? copyOfBlock(lent) : undefined }
    }
    // A pin stores the empty folder like any other block, so that nodes that do not know it can fetch it from here.
    const known = builtInBytes(cid)
    const fallback = isRepair || ask === 'nobody' ? ask : network.unlessDenied(ask)
    const block = known === undefined ? await network.exchange.want(cid, signal, take, fallback) : take(known)
    try {
      if (isStored) await blocks.room()
      else
        await (known ? writer.storeAnyway(cid, known) : writer.store(cid, block.bytes!, isCold(block.size), !mustStore))
    } catch (error) {
      if (mustStore || errorCode(error) !== 'no-space') throw error
    }
    return block
  }

  /** Fetches a pinned block that a garbage collection has found to be missing or damaged. */
  async restore(cid: CID, signal: AbortSignal): Promise<Uint8Array> {
    this.#parts.logger.warn({ cid: cid.toString() }, 'a pinned block is missing or damaged and is fetched again')
    const timeout = AbortSignal.timeout(
      this.#parts.network().peers().length === 0 ? RESTORE_ALONE_TIMEOUT_MS : RESTORE_TIMEOUT_MS
    )
    const isPublic = this.#parts.publicity.isPublic(blockKey(cid))
    const supply = this.#parts.network().supplyOfReads(isPublic ? 'published' : 'private')
    try {
      return (await this.fetch(cid, AbortSignal.any([signal, timeout]), 'repair', supply)).bytes!
    } catch (cause) {
      signal.throwIfAborted()
      throw new IpfsRequestError(`pinned block ${cid} is missing here, and no other node sends it`, 'corrupt', {
        cause
      })
    }
  }

  /**
   * Returns the location of each block in the pack files, so that `thread/pack-reader.ts` can read the blocks on the
   * main thread. This counts as a read, so a garbage collection that is running does not delete these blocks.
   *
   * @param keys - the results of `blockKey`
   */
  locate(keys: readonly string[]): (Located | undefined)[] {
    const { blocks, garbage, publicity } = this.#parts
    blocks.pace.noteUse()
    return keys.map((key) => {
      const cid = rawCidOf(Buffer.from(key, 'latin1'))
      garbage.touchForRead(cid)
      const place = blocks.locate(cid)
      return place && { ...place, isPublic: publicity.isPublic(key) }
    })
  }

  /**
   * Returns the CIDs whose block is available on this node or on one of its sources (the known nodes that it fetches
   * blocks from).
   */
  async findNear(cids: readonly CidString[]): Promise<readonly CidString[]> {
    const isNear = async (text: CidString): Promise<boolean> => {
      const cid = parseCid(text)
      return builtInBytes(cid) !== undefined || this.#parts.blocks.has(cid) || (await this.#parts.network().isNear(cid))
    }
    const near = await Promise.all(cids.map(isNear))
    return cids.filter((_cid, at) => near[at])
  }

  /**
   * Implements `EmbeddedFeatures.isOutOfReach`. Returns true if the block cannot be obtained: this node does not use
   * the public IPFS network, lacks the block, and knows that no connected node can supply it.
   */
  async isOutOfReach(text: CidString): Promise<boolean> {
    const cid = parseCid(text)
    if (builtInBytes(cid) !== undefined) return false
    return (await this.#parts.network().isOutOfReach(cid)) && !this.#parts.blocks.has(cid)
  }
}
