/**
 * A bounded queue between the importer, which produces blocks, and the IPFS node, which stores them. It supports one
 * producer and one consumer.
 */

import { Wakeup } from '@quorate/base'
import type { IpfsBlock } from '../connector.ts'

/** Maximum total size of the queued blocks. Reading of the upload pauses while the queue is full. */
const QUEUE_BYTES = 512 * 1024
/** Estimated memory overhead of a block, in addition to its bytes. */
const BLOCK_BYTES = 256

export class BlockQueue implements AsyncIterable<IpfsBlock> {
  readonly #blocks: IpfsBlock[] = []
  #bytes = 0
  #ended = false
  #failure: { readonly error: unknown } | undefined
  /** Only one side waits at a time: the producer if the queue is full, the consumer if it is empty. */
  readonly #wakeup = new Wakeup()

  /** The blocks that are waiting. */
  get blocks(): readonly IpfsBlock[] {
    return [...this.#blocks]
  }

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
