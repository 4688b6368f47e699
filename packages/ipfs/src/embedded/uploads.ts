/**
 * Verifies and stores the blocks of uploads, and protects them from garbage collection until the upload ends. An upload
 * comes either from this peer's connector or from another member's IPFS node (`exchange/pushed-blocks.ts`).
 */

import { errorCode } from '@quorate/base'
import type { CID } from 'multiformats/cid'
import type { BlockCopies, IpfsBlock, PutBlocksOptions } from '../connector.ts'
import { inlineBytes, MAX_BLOCK_BYTES, parseCid, unpackCid } from '../dag/cids.ts'
import { IpfsRequestError } from '../errors.ts'
import type { BlockPusher } from './exchange/block-pusher.ts'
import type { BlockSink, KeepOptions } from './exchange/pushed-blocks.ts'
import { verifyBlock } from './exchange/verify-block.ts'
import type { BlockStore } from './store/block-store.ts'
import { despiteBusyDisks } from './store/disk-io.ts'
import type { Garbage, Hold } from './store/garbage.ts'

/** The number of blocks of an upload that are verified and written concurrently. */
const CONCURRENT_PUTS = 16

export type UploadOptions = Pick<PutBlocksOptions, 'whenFull'> & { readonly copyTo?: BlockCopies | undefined }

export interface UploadsComponents {
  readonly blocks: BlockStore
  readonly garbage: Garbage
  /**
   * Stores a copy of a verified block, subject to the size limit of the repository unless it `usesReserve`. Resolves to
   * false if the block already existed.
   */
  readonly store: (cid: CID, bytes: Uint8Array, usesReserve: boolean) => Promise<boolean>
  readonly pushTo: (nodes: readonly string[], uploadId: number, usesReserve: boolean) => BlockPusher
  /**
   * Called when the blocks of an upload are no longer protected from garbage collection. Those that were not pinned are
   * then garbage.
   */
  readonly onReleased: () => void
}

export class Uploads implements BlockSink {
  readonly #components: UploadsComponents
  readonly #uploads = new Map<number, { readonly hold: Hold; readonly pusher: BlockPusher }>()

  constructor(components: UploadsComponents) {
    this.#components = components
  }

  hold(): Hold {
    return this.#components.garbage.hold()
  }

  /**
   * Stores the blocks of an upload, and protects them from garbage collection until `end` is called with the same ID.
   * Also pushes the blocks to the nodes in `copyTo`. Resolves when the blocks are durable on this node and the push has
   * finished. Nodes that are too slow are not waited for.
   */
  async put(
    source: AsyncIterable<IpfsBlock>,
    uploadId: number,
    signal: AbortSignal,
    { copyTo = { nodes: [], count: 0 }, whenFull }: UploadOptions = {}
  ): Promise<void> {
    const hold = this.hold()
    const pusher = this.#components.pushTo(copyTo.nodes, uploadId, whenFull === 'reserve')
    this.#uploads.set(uploadId, { hold, pusher })
    const { blocks } = this.#components
    let since = blocks.mark
    const reserved: CID[] = []
    const running = new Set<Promise<void>>()
    let failure: { error: unknown } | undefined
    try {
      for await (const block of source) {
        signal.throwIfAborted()
        if (failure !== undefined) break
        const cid = block.packedCid === undefined ? parseCid(block.cid) : unpackCid(block.packedCid)
        if (inlineBytes(cid) !== undefined) continue
        if (whenFull === 'reserve') reserved.push(cid)
        const putting: Promise<void> = this.#putBlock(cid, block, hold, pusher, whenFull)
          .catch((error) => {
            failure ??= { error }
          })
          .finally(() => running.delete(putting))
        running.add(putting)
        if (running.size >= CONCURRENT_PUTS) await Promise.race(running)
        await pusher.room(copyTo.count)
      }
      await Promise.all(running)
      if (failure !== undefined) throw failure.error
      signal.throwIfAborted()
      // A write from the reserve is repeated if another program takes the space first, so its failure has lost nothing.
      if (whenFull === 'reserve' && since !== blocks.mark && reserved.every((cid) => blocks.has(cid)))
        since = blocks.mark
      const checkSynced = blocks.syncCheck('their upload is acknowledged')
      await Promise.all([blocks.commit([], since), pusher.finish(copyTo.count, signal)])
      checkSynced()
      signal.throwIfAborted()
    } catch (error) {
      await Promise.all(running)
      this.end(uploadId)
      throw error
    }
  }

  async #putBlock(
    cid: CID,
    block: IpfsBlock,
    hold: Hold,
    pusher: BlockPusher,
    whenFull: UploadOptions['whenFull']
  ): Promise<void> {
    try {
      await this.keep(cid, block.bytes, hold, { isHashed: block.isHashed, usesReserve: whenFull === 'reserve' })
    } catch (error) {
      if (whenFull === 'pass-on' && errorCode(error) === 'no-space' && (await pusher.deliver(cid, block.bytes))) return
      throw error
    }
    pusher.add(cid, block.bytes, block.isTransferable)
  }

  async keep(
    cid: CID,
    bytes: Uint8Array,
    hold: Hold,
    { isHashed, usesReserve = false }: KeepOptions = {}
  ): Promise<void> {
    if (bytes.byteLength > MAX_BLOCK_BYTES) {
      throw new IpfsRequestError(
        `block ${cid} has ${bytes.byteLength} bytes; at most ${MAX_BLOCK_BYTES} can be exchanged`,
        'bad-request'
      )
    }
    if (!isHashed && !(await verifyBlock(cid, bytes))) {
      throw new IpfsRequestError(`the bytes that were given for block ${cid} do not hash to it`, 'corrupt')
    }
    hold.blocks.add(cid)
    const { blocks, store } = this.#components
    // `store` returns false if the block already existed. The existing copy is then verified, and is replaced if it is
    // damaged. Uploading content again thus repairs its damaged blocks.
    if (!(await store(cid, bytes, usesReserve)) && (await despiteBusyDisks(() => blocks.verify(cid))) !== 'intact')
      await store(cid, bytes, usesReserve)
  }

  /**
   * Stores the blocks that were sent along with a pin, and protects them while `pin` runs. A block that cannot be
   * stored is left out, so that the pin fetches it or fails in the usual way.
   */
  async before<T>(blocks: readonly IpfsBlock[], pin: () => Promise<T>): Promise<T> {
    if (blocks.length === 0) return await pin()
    const hold = this.hold()
    try {
      for (const block of blocks) {
        try {
          const cid = parseCid(block.cid)
          if (inlineBytes(cid) === undefined) await this.keep(cid, block.bytes, hold)
        } catch {
          break
        }
      }
      return await pin()
    } finally {
      this.release(hold)
    }
  }

  end(uploadId: number): void {
    const upload = this.#uploads.get(uploadId)
    if (upload === undefined) return
    this.#uploads.delete(uploadId)
    upload.pusher.end()
    this.release(upload.hold)
  }

  release(hold: Hold): void {
    this.#components.garbage.release(hold)
    this.#components.onReleased()
  }
}
