/**
 * Stores verified blocks on the embedded node, whether they were uploaded or fetched. It enforces the two conditions for a
 * new block: the block is not erased, and the repository has room for it.
 */

import type { CID } from 'multiformats/cid'
import type { RepoStat } from '../connector.ts'
import type { DenyList } from '../deny/deny-list.ts'
import { IpfsRequestError } from '../errors.ts'
import type { BlockStore } from './store/block-store.ts'
import type { Collector } from './store/collector.ts'
import type { Garbage } from './store/garbage.ts'
import type { RepoLimit } from './store/repo-limit.ts'

export interface BlockWriterComponents {
  readonly blocks: BlockStore
  readonly garbage: Garbage
  readonly collector: Collector
  readonly limit: RepoLimit
  readonly denyList: () => DenyList
  /** Called after each write, also if the block already existed. */
  readonly onStored: (cid: CID, bytes: Uint8Array) => void
}

/** The error of a request that needs an erased block. */
export const erasedError = (cid: CID): Error =>
  new IpfsRequestError(`block ${cid} is erased, so this node does not store or fetch it`, 'denied')

export class BlockWriter {
  readonly #parts: BlockWriterComponents

  constructor(components: BlockWriterComponents) {
    this.#parts = components
  }

  repoStat(): RepoStat {
    const { bytes } = this.#parts.blocks
    return { repoSizeBytes: bytes, storageMaxBytes: this.#parts.limit.bytes(bytes) }
  }

  isErased(cid: CID): boolean {
    return this.#parts.denyList().block(cid) === 'erased'
  }

  assertNotErased(cid: CID): void {
    if (this.isErased(cid)) throw erasedError(cid)
  }

  /**
   * Stores a verified block, after waiting for a garbage collection if that may make room for it.
   *
   * @returns false if the block already existed
   * @throws {IpfsRequestError} `no-space`, or `denied` for an erased block
   */
  async store(cid: CID, data: Uint8Array, isCold = false): Promise<boolean> {
    const { blocks, collector, limit } = this.#parts
    this.assertNotErased(cid)
    const exceeds = (part: number): boolean => {
      const { bytes } = blocks
      return bytes + data.byteLength > part * limit.bytes(bytes) && !blocks.has(cid)
    }
    for (const wait of collector.waitsForRoom(exceeds)) {
      blocks.pace.hurry()
      await wait
    }
    if (exceeds(1)) {
      const { repoSizeBytes, storageMaxBytes } = this.repoStat()
      const why = limit.reason
      const failure = collector.failure === undefined ? '' : `, and ${collector.failure}`
      throw new IpfsRequestError(
        `cannot store block ${cid} of ${data.byteLength} bytes: the repository holds ${repoSizeBytes} of ${storageMaxBytes} bytes (${why})${failure}`,
        'no-space'
      )
    }
    return await this.put(cid, data, isCold)
  }

  /** Like `store`, but ignores the size limit of the repository. */
  async put(cid: CID, data: Uint8Array, isCold: boolean): Promise<boolean> {
    this.assertNotErased(cid)
    // Synchronous with `put`. A running garbage collection keeps the block because it was touched. A later one finds it through its
    // parents.
    this.#parts.garbage.touch(cid)
    const isNew = await this.#parts.blocks.put(cid, data, isCold)
    this.#parts.onStored(cid, data)
    return isNew
  }
}
