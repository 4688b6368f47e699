/** A queue with a limit between the importer, which makes blocks, and the IPFS node, which stores them. One producer and one consumer. */

import { Wakeup } from '@quorate/base'
import type { IpfsBlock } from '../connector.ts'

/** Limit of blocks that wait for the IPFS node. Reading the upload pauses when it is reached. */
const QUEUE_BYTES = 512 * 1024
/** The memory of a block besides its bytes. */
const BLOCK_BYTES = 256

export class BlockQueue implements AsyncIterable<IpfsBlock> {
  readonly #blocks: IpfsBlock[] = []
  #bytes = 0
  #ended = false
  #failure: { readonly error: unknown } | undefined
  /** Only one side waits at a time: the producer if the queue is full, the consumer if it is empty. */
  readonly #wakeup = new Wakeup()

  async push(block: IpfsBlock): Promise<void> {
    while (this.#bytes >= QUEUE_BYTES && this.#failure === undefined) await this.#wakeup.wait()
    if (this.#failure !== undefined) throw this.#failure.error
    this.#blocks.push(block)
    this.#bytes += BLOCK_BYTES + block.bytes.byteLength
    this.#wakeup.wake()
  }

  end(): void {
    this.#ended = true
    this.#wakeup.wake()
  }

  fail(error: unknown): void {
    this.#failure ??= { error }
    this.#wakeup.wake()
  }

  async *[Symbol.asyncIterator](): AsyncIterator<IpfsBlock> {
    for (;;) {
      const block = this.#blocks.shift()
      if (block !== undefined) {
        this.#bytes -= BLOCK_BYTES + block.bytes.byteLength
        this.#wakeup.wake()
        yield block
      } else if (this.#ended) return
      else await this.#wakeup.wait()
    }
  }
}
