/**
 * Reads the blocks that a depth-first walk will visit next, while the walk is still busy with an earlier one. Without
 * it, a CAR file would wait for the disk or for another peer once for every block. Used by `car.ts`.
 */

import { type BlockSource, type LinkStack, unlimited } from '@quorate/ipfs/dag'

/** Maximum number of links at the top of the stack that are read ahead. */
const MAX_DEPTH = 16
/** Blocks stay in memory while the walk descends into an earlier link, so their total has limits too. */
const MAX_BLOCKS = 96
const MAX_BYTES = 2 * 1024 * 1024

interface Reading {
  readonly block: Promise<Uint8Array>
  /** The memory that is charged for the block. It is 0 until the block has arrived. */
  bytes: number
}

export class ReadAhead {
  readonly #stack: LinkStack
  readonly #blocks: BlockSource
  /** The reads that have begun, by the index of their link in the stack. */
  readonly #readings = new Map<number, Reading>()
  #bytes = 0

  constructor(stack: LinkStack, blocks: BlockSource) {
    this.#stack = stack
    this.#blocks = blocks
  }

  /** Returns the read of the link that was just popped, if it has begun. Call this after every `pop`. */
  take(): Promise<Uint8Array> | undefined {
    const reading = this.#readings.get(this.#stack.length)
    if (reading === undefined) return undefined
    this.#readings.delete(this.#stack.length)
    this.#hold(-reading.bytes)
    return reading.block
  }

  /**
   * Begins to read the links at the top of the stack.
   *
   * @param lastBytes - the size of the last block, which serves as an estimate for the next ones
   */
  fill(lastBytes: number): void {
    const { length } = this.#stack
    const depth = Math.min(MAX_DEPTH, Math.ceil(MAX_BYTES / lastBytes), length)
    // Wait until half of the reads are used up. Reads that begin together share their messages to the IPFS node.
    if (this.#readings.has(length - 1) && this.#readings.has(length - 1 - (depth >> 1))) return
    for (let at = length - 1; at >= length - depth; at--) {
      if (this.#readings.size >= MAX_BLOCKS || this.#bytes >= MAX_BYTES || this.#blocks.allowance?.isShort) return
      const cid = this.#readings.has(at) ? undefined : this.#stack.unseenAt(at)
      if (cid === undefined) continue
      const reading = { block: this.#blocks.read(cid), bytes: 0 }
      this.#readings.set(at, reading)
      const charge = ({ length: bytes }: Uint8Array): void => {
        if (this.#readings.get(at) !== reading) return
        reading.bytes = bytes
        this.#hold(bytes)
      }
      // A failed read is reported when the walk reaches its block.
      reading.block.then(charge, () => undefined)
    }
  }

  #hold(bytes: number): void {
    const { allowance = unlimited } = this.#blocks
    this.#bytes += bytes
    allowance.hold(bytes)
  }
}
