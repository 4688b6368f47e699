/**
 * Verifies and stores the blocks of uploads, batch by batch, and protects them from garbage collection until the upload
 * ends. An upload comes either from this peer's connector or from another member's IPFS node (`pushed-blocks.ts`).
 */

import { errorCode } from '@quorate/base'
import type { CID } from 'multiformats/cid'
import type { BlockCopies, PutBlocksOptions } from '../../connector.ts'
import { LARGE_BLOCK_BYTES } from '../../dag/block-buffers.ts'
import { inlineBytes, MAX_BLOCK_BYTES } from '../../dag/cids.ts'
import { IpfsRequestError } from '../../errors.ts'
import type { ReceivedRecord } from '../exchange/block-frames.ts'
import type { BlockPusher } from '../exchange/block-pusher.ts'
import { verifyBlock } from '../exchange/verify-block.ts'
import type { BlockStore } from '../store/block-store.ts'
import { despiteBusyDisks } from '../store/disk-io.ts'
import type { Publicity } from '../store/publicity.ts'
import { type BlockBatch, recordsOf } from './block-batches.ts'
import type { BlockWriter } from './block-writer.ts'
import type { Receipt, Receipts } from './receipts.ts'

/** The number of batches of an upload that are verified and stored concurrently. */
const CONCURRENT_BATCHES = 4

export type UploadOptions = Pick<PutBlocksOptions, 'whenFull' | 'isPublic'> & {
  readonly copyTo?: BlockCopies | undefined
}

export interface KeepOptions {
  /** True if this process computed the CIDs from the bytes. */
  readonly isHashed?: boolean | undefined
  /** Stores the blocks even if the repository or its disk is full. */
  readonly usesReserve?: boolean
  /** See `Collector.waitsForRoom`. */
  readonly isUrgent?: boolean
  /** True if the blocks are a copy of an upload at another node, from which they will probably be read first. */
  readonly isCopy?: boolean
  /** Takes each block for which there is no room. Without it, such a block is an error. */
  readonly ifFull?: ((at: number, error: unknown) => void) | undefined
}

export interface UploadsComponents {
  readonly blocks: BlockStore
  readonly writer: BlockWriter
  readonly receipts: Receipts
  readonly pushTo: (nodes: readonly string[], uploadId: number, usesReserve: boolean, isPublic?: boolean) => BlockPusher
  readonly publicity: Publicity
}

export class Uploads {
  readonly receipts: Receipts
  readonly #parts: UploadsComponents
  readonly #uploads = new Map<
    number,
    { readonly receipt: Receipt; readonly pusher: BlockPusher; relayedBytes: number }
  >()

  constructor(components: UploadsComponents) {
    this.#parts = components
    this.receipts = components.receipts
  }

  /**
   * Stores the blocks of an upload, and protects them from garbage collection until `end` is called with the same ID.
   * Also pushes the blocks to the nodes in `copyTo`. Resolves when the blocks are durable on this node and the push has
   * finished. Nodes that are too slow are not waited for.
   */
  async put(
    source: AsyncIterable<BlockBatch>,
    uploadId: number,
    signal: AbortSignal,
    { copyTo = { nodes: [], count: 0 }, whenFull, isPublic }: UploadOptions = {}
  ): Promise<void> {
    const { blocks, writer, pushTo, publicity } = this.#parts
    const usesReserve = whenFull === 'reserve'
    const receipt = this.receipts.open()
    const pusher = pushTo(copyTo.nodes, uploadId, usesReserve, isPublic)
    const upload = { receipt, pusher, relayedBytes: 0 }
    this.#uploads.set(uploadId, upload)
    const countRelayed = (some: Iterable<ReceivedRecord>, sign: 1 | -1): void => {
      if (whenFull !== 'relay' || this.#uploads.get(uploadId) !== upload) return
      const size = sign * Iterator.from(some).reduce((sum, { bytes }) => sum + (bytes?.length ?? 0), 0)
      upload.relayedBytes += size
      writer.relayedBytes += size
    }
    if (isPublic === true) publicity.uploads.add(receipt)
    let since = blocks.mark
    const reserved: CID[] = []
    const putBatch = async (batch: BlockBatch): Promise<void> => {
      const records = recordsOf(batch).filter(({ cid }) => inlineBytes(cid) === undefined)
      if (usesReserve) reserved.push(...records.map(({ cid }) => cid))
      const refused = new Map<ReceivedRecord, unknown>()
      const ifFull: KeepOptions['ifFull'] = (at, error) => refused.set(records[at]!, error)
      countRelayed(records, 1)
      await this.keep(records, receipt, {
        isHashed: batch.isHashed,
        usesReserve,
        ifFull: whenFull && !usesReserve ? ifFull : undefined
      })
      countRelayed(refused.keys(), -1)
      if (refused.size === 0) return pusher.add(records, batch.isTransferable ? batch.bytes : undefined)
      pusher.add(records.filter((record) => !refused.has(record)))
      if (!(await pusher.deliver([...refused.keys()]))) throw refused.values().next().value
    }
    const running = new Set<Promise<void>>()
    let failure: { error: unknown } | undefined
    try {
      for await (const batch of source) {
        signal.throwIfAborted()
        if (failure !== undefined) break
        const putting: Promise<void> = putBatch(batch)
          .catch((error) => {
            failure ??= { error }
          })
          .finally(() => running.delete(putting))
        running.add(putting)
        if (running.size >= CONCURRENT_BATCHES) await Promise.race(running)
        await pusher.room(copyTo.count)
      }
      await Promise.all(running)
      if (failure !== undefined) throw failure.error
      signal.throwIfAborted()
      // A write from the reserve is repeated if another program takes the space first, so its failure has lost nothing.
      if (usesReserve && since !== blocks.mark && reserved.every((cid) => blocks.has(cid))) since = blocks.mark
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

  /**
   * Verifies a batch, stores it, and adds it to the receipt. No reference to the bytes is kept.
   *
   * @throws {IpfsRequestError} if a block does not match its CID or is erased, or if there is no room for it
   */
  async keep(
    records: readonly ReceivedRecord[],
    receipt: Receipt,
    { isHashed, usesReserve = false, isUrgent = false, isCopy = false, ifFull }: KeepOptions = {}
  ): Promise<void> {
    const { blocks, writer, publicity } = this.#parts
    const isPublic = publicity.uploads.has(receipt)
    receipt.batches++
    try {
      for (let at = 0; at < records.length; at++) {
        const { cid, packedCid, bytes } = records[at]!
        if (bytes === undefined || inlineBytes(cid) !== undefined) continue
        if (bytes.length > MAX_BLOCK_BYTES) {
          const message = `block ${cid} has ${bytes.length} bytes; at most ${MAX_BLOCK_BYTES} can be exchanged`
          throw new IpfsRequestError(message, 'bad-request')
        }
        const isIntact = isHashed || verifyBlock(cid, bytes)
        if (isIntact !== true && !(await isIntact))
          throw new IpfsRequestError(`the bytes that were given for block ${cid} do not hash to it`, 'corrupt')
        this.receipts.note(receipt, cid, bytes, packedCid)
        const isCold = isCopy && bytes.length >= LARGE_BLOCK_BYTES
        try {
          const isAdded = !usesReserve && writer.hasRoomFor(bytes) && writer.add(cid, bytes, isCold)
          if (!isAdded) await this.#storeOrRepair(cid, bytes, usesReserve, isUrgent)
          if (isPublic) publicity.publish(cid)
        } catch (error) {
          if (ifFull === undefined || errorCode(error) !== 'no-space') throw error
          this.receipts.distrust(receipt)
          ifFull(at, error)
        }
      }
    } catch (error) {
      this.receipts.distrust(receipt)
      throw error
    } finally {
      receipt.batches--
    }
    await blocks.room()
  }

  /**
   * Stores a block, and makes room for it if necessary. A copy that exists already is verified, and is replaced if it
   * is damaged. Uploading content again thus repairs it.
   */
  async #storeOrRepair(cid: CID, bytes: Uint8Array, usesReserve: boolean, isUrgent: boolean): Promise<void> {
    const { blocks, writer } = this.#parts
    const store = (): Promise<boolean> =>
      usesReserve ? writer.storeAnyway(cid, bytes) : writer.store(cid, bytes, false, isUrgent)
    if (!(await store()) && (await despiteBusyDisks(() => blocks.verify(cid))) !== 'intact') await store()
  }

  end(uploadId: number): void {
    const upload = this.#uploads.get(uploadId)
    if (upload === undefined) return
    this.#uploads.delete(uploadId)
    this.#parts.writer.relayedBytes -= upload.relayedBytes
    upload.pusher.end()
    this.#parts.publicity.uploads.delete(upload.receipt)
    this.receipts.close(upload.receipt)
  }
}
