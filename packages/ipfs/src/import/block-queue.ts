/**
 * A bounded queue between a producer of blocks and the IPFS node that stores them. The consumer gets all blocks of one
 * turn of the event loop together. It supports one producer and one consumer.
 */

import { Wakeup } from '@quorate/base'
import { blocksIn, type IpfsBlock } from '../connector.ts'

/** The producer waits while the queued blocks have this total size. */
const QUEUE_BYTES = 512 * 1024
/** Estimated memory overhead of a block, in addition to its bytes. */
const BLOCK_BYTES = 256

export class BlockQueue implements AsyncIterable<readonly IpfsBlock[]> {
  #blocks: IpfsBlock[] = []
  #bytes = 0
  #ended = false
  #failure: { readonly error: unknown } | undefined
  /** Only one side waits at a time: the producer if the queue is full, and otherwise the consumer. */
  readonly #wakeup = new Wakeup()

  /** The blocks that are waiting. */
  get blocks(): readonly IpfsBlock[] {
    return [...this.#blocks]
  }

  /** Waits until the queue has room, and then adds the blocks. */
  async push(item: IpfsBlock | readonly IpfsBlock[]): Promise<void> {
    if (this.#bytes >= QUEUE_BYTES || this.#failure !== undefined) await this.room()
    this.add(item)
  }

  /** @throws the error with which the queue has failed */
  async room(): Promise<void> {
    while (this.#bytes >= QUEUE_BYTES && this.#failure === undefined) await this.#wakeup.wait()
    if (this.#failure !== undefined) throw this.#failure.error
  }

  /** Adds blocks at once. The producer must have waited for `room`. */
  add(item: IpfsBlock | readonly IpfsBlock[]): void {
    if (this.#bytes === 0) setImmediate(() => this.#wakeup.wake())
    for (const block of blocksIn(item)) {
      this.#blocks.push(block)
      this.#bytes += BLOCK_BYTES + block.bytes.byteLength
    }
    if (this.#bytes >= QUEUE_BYTES) this.#wakeup.wake()
  }

  end(): void {
    this.#ended = true
    this.#wakeup.wake()
  }

  /** Makes both sides throw this error. */
  fail(error: unknown): void {
    this.#failure ??= { error }
    this.#wakeup.wake()
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<readonly IpfsBlock[]> {
    for (;;) {
      if (this.#failure !== undefined) throw this.#failure.error
      const blocks = this.#blocks
      if (blocks.length > 0) {
        this.#blocks = []
        this.#bytes = 0
        this.#wakeup.wake()
        yield blocks
      } else if (this.#ended) return
      else await this.#wakeup.wait()
    }
  }
}
