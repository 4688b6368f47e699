/**
 * Stores verified blocks on the embedded node, whether they were uploaded or fetched. A new block must meet two
 * conditions: the deny list does not mark it as erased, and the repository has room for it.
 */

import { errorCode } from '@quorate/base'
import { withRoom } from '@quorate/base/disk'
import type { CID } from 'multiformats/cid'
import { COLLECT_AT, type RepoStat } from '../../connector.ts'
import type { DenyList } from '../../deny/deny-list.ts'
import { erasedError, IpfsRequestError } from '../../errors.ts'
import type { BlockStore } from '../store/block-store.ts'
import type { Collector } from '../store/collector.ts'
import type { Garbage } from '../store/garbage.ts'
import type { RepoLimit } from '../store/repo-limit.ts'

export interface BlockWriterComponents {
  readonly blocks: BlockStore
  readonly garbage: Garbage
  readonly collector: Collector
  readonly limit: RepoLimit
  /** The folder of the node, whose disk has a reserve. */
  readonly folder: string
  readonly denyList: () => DenyList
  /** Called after each write, also if the block already existed. */
  readonly onStored: (cid: CID, bytes: Uint8Array) => void
}

export class BlockWriter {
  /** See `RepoStat.relayedBytes`. `Uploads` keeps it up to date. */
  relayedBytes = 0
  readonly #parts: BlockWriterComponents

  constructor(components: BlockWriterComponents) {
    this.#parts = components
  }

  repoStat(): RepoStat {
    const { bytes } = this.#parts.blocks
    const storageMaxBytes = this.#parts.limit.bytes(bytes)
    const { deficitBytes } = this.#parts.limit
    const { relayedBytes } = this
    return {
      repoSizeBytes: bytes,
      storageMaxBytes,
      ...(deficitBytes > 0 && { deficitBytes }),
      ...(relayedBytes > 0 && { relayedBytes })
    }
  }

  isErased(cid: CID): boolean {
    return this.#parts.denyList().block(cid) === 'erased'
  }

  assertNotErased(cid: CID): void {
    if (this.isErased(cid)) throw erasedError(cid)
  }

  /** Whether the repository is so far from its limit that this block needs no garbage collection. */
  hasRoomFor(data: Uint8Array): boolean {
    const { bytes } = this.#parts.blocks
    return bytes + data.byteLength <= COLLECT_AT * this.#parts.limit.bytes(bytes)
  }

  /**
   * Stores a verified block. If the repository is too full and a garbage collection may free enough space, waits for
   * that collection first.
   *
   * @param isCold - true if nobody is expected to read the block soon
   * @param isUrgent - see `Collector.waitsForRoom`
   * @returns false if the block already existed
   * @throws {IpfsRequestError} `no-space` if the repository is full, or `denied` if the block is erased
   */
  async store(cid: CID, data: Uint8Array, isCold = false, isUrgent = false): Promise<boolean> {
    const { blocks, collector, limit } = this.#parts
    this.assertNotErased(cid)
    const exceeds = (part: number): boolean => {
      const { bytes } = blocks
      return bytes + data.byteLength > part * limit.bytes(bytes) && !blocks.has(cid)
    }
    for (const wait of collector.waitsForRoom(exceeds, isUrgent)) {
      blocks.pace.hurry()
      await wait
    }
    if (exceeds(1)) {
      const { repoSizeBytes, storageMaxBytes } = this.repoStat()
      const why = limit.reason
      const failure = collector.failure === undefined ? '' : `, and ${collector.failure}`
      throw new IpfsRequestError(
        `cannot store block ${cid} of ${data.byteLength} bytes: the repository already uses ${repoSizeBytes} of its limit of ${storageMaxBytes} bytes (${why})${failure}`,
        'no-space'
      )
    }
    return await this.put(cid, data, isCold)
  }

  /**
   * Like `store`, for the few blocks that are needed to remove content, such as a folder without a deleted file. If
   * there is no room, the block exceeds the limit of the repository, and may use the reserve of a full disk.
   */
  async storeAnyway(cid: CID, data: Uint8Array): Promise<boolean> {
    const { blocks, folder } = this.#parts
    try {
      return await this.store(cid, data, false, true)
    } catch (error) {
      if (errorCode(error) !== 'no-space') throw error
    }
    return await withRoom(folder, data.byteLength, async () => {
      const { mark } = blocks
      const isNew = await this.put(cid, data, false)
      await blocks.commit([], mark)
      return isNew
    })
  }

  /** Like `store`, but ignores the size limit of the repository. */
  async put(cid: CID, data: Uint8Array, isCold: boolean): Promise<boolean> {
    const isNew = this.add(cid, data, isCold)
    if (isNew) await this.#parts.blocks.room()
    return isNew
  }

  /** Like `put`, for one block of a batch. After the batch, the caller must wait for `BlockStore.room`. */
  add(cid: CID, data: Uint8Array, isCold: boolean): boolean {
    this.assertNotErased(cid)
    // `touch` protects the block from a garbage collection that is already running. A collection that starts later
    // keeps the block by walking the DAG of its pin, but it can only walk through blocks that are stored. There must be
    // no `await` between `touch` and `add`, or a collection could start in that gap.
    this.#parts.garbage.touch(cid)
    const isNew = this.#parts.blocks.add(cid, data, isCold)
    this.#parts.onStored(cid, data)
    return isNew
  }
}
