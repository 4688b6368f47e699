/**
 * Receives the blocks that the IPFS node of another member pushes during an upload, so that the blocks are already here
 * when the pin starts. Created by `network.ts`. `block-pusher.ts` is the sending side.
 *
 * The blocks are protected from garbage collection until the sender ends the upload, or until it has been silent for
 * too long. The sender ends the upload after enough peers have pinned the root.
 */

import type { RpcEndpoint } from '@quorate/wire'
import { IpfsRequestError } from '../../errors.ts'
import { BULK_BYTES, decodeRecords, decodeRelayed, readUploadId, UPLOAD_ID_BYTES } from '../exchange/block-frames.ts'
import type { BlockRequests } from '../exchange/block-requests.ts'
import type { Receipt } from './receipts.ts'
import type { Uploads } from './uploads.ts'

/** Maximum number of concurrent uploads from one sending node. */
const MAX_UPLOADS = 64
/** An upload expires if no message arrives for it for this long. */
const SILENCE_MS = 120_000

interface Upload {
  readonly receipt: Receipt
  readonly silence: NodeJS.Timeout
}

export class PushedBlocks {
  readonly #sink: Uploads
  readonly #uploads = new Map<string, Map<number, Upload>>()

  /**
   * @param onBulk - called when a node has sent a large message over libp2p, so that a direct connection (plain TLS,
   *   without libp2p) can be opened for its further blocks
   * @param pull - reads blocks from a node to which the sender has already pushed them
   */
  constructor(rpc: RpcEndpoint, sink: Uploads, onBulk: (peer: string) => void, pull: BlockRequests['getAll']) {
    this.#sink = sink
    rpc.handle('put', async (request, { peer }) => {
      if (request.length >= BULK_BYTES) onBulk(peer)
      await this.put(peer, request)
      return new Uint8Array(0)
    })
    rpc.handle('put-reserved', async (request, { peer }) => {
      await this.put(peer, request, true)
      return new Uint8Array(0)
    })
    rpc.handle('pull', async (request, { peer, signal }) => {
      const { nodes, cids } = decodeRelayed(request.subarray(UPLOAD_ID_BYTES))
      const { receipt } = this.#upload(peer, readUploadId(request))
      for await (const batch of pull(nodes[0]!, cids, signal)) {
        signal.throwIfAborted()
        await sink.keep(batch, receipt)
        const missing = batch.find(({ bytes }) => bytes === undefined)
        if (missing) throw new IpfsRequestError(`node ${nodes[0]} lacks the block ${missing.cid}`, 'not-found')
      }
      return new Uint8Array(0)
    })
    rpc.handle('end', (request, { peer }) => {
      this.#end(peer, readUploadId(request))
      return new Uint8Array(0)
    })
  }

  /**
   * Stores the blocks in one message. No reference to `message` is kept, so the caller may reuse its buffer afterwards.
   */
  async put(peer: string, message: Uint8Array, usesReserve = false): Promise<void> {
    const { receipt } = this.#upload(peer, readUploadId(message))
    await this.#sink.keep(decodeRecords(message.subarray(UPLOAD_ID_BYTES)), receipt, { usesReserve, isCopy: true })
  }

  stop(): void {
    for (const [peer, uploads] of this.#uploads) for (const id of uploads.keys()) this.#end(peer, id)
  }

  #upload(peer: string, id: number): Upload {
    const uploads = this.#uploads.getOrInsertComputed(peer, () => new Map<number, Upload>())
    const upload = uploads.getOrInsertComputed(id, () => {
      if (uploads.size >= MAX_UPLOADS) {
        throw new IpfsRequestError(`node ${peer} already has ${uploads.size} uploads on this node`, 'failed')
      }
      return { receipt: this.#sink.receipts.open(), silence: setTimeout(() => this.#end(peer, id), SILENCE_MS) }
    })
    upload.silence.refresh()
    return upload
  }

  #end(peer: string, id: number): void {
    const uploads = this.#uploads.get(peer)
    const upload = uploads?.get(id)
    if (uploads === undefined || upload === undefined) return
    clearTimeout(upload.silence)
    this.#sink.receipts.close(upload.receipt)
    uploads.delete(id)
    if (uploads.size === 0) this.#uploads.delete(peer)
  }
}
