/** Limits the bytes a second that the pins of a node fetch together. Used by `pin-fetcher.ts`. */

import { pause } from '@quorate/base'

/** The size of a usual block. */
const BLOCK_BYTES = 256 * 1024
/** So much time that was not used can be made up for. */
const BURST_MS = 250

export class Bandwidth {
  readonly #bytesPerMs: number
  /** By `performance.now()`: when the bytes that were fetched so far are paid for. */
  #paidAtMs = 0

  /** @param bytesPerSecond - 0: no limit */
  constructor(bytesPerSecond: number) {
    this.#bytesPerMs = bytesPerSecond / 1000 || Number.POSITIVE_INFINITY
  }

  /** How many blocks all pins should request at a time. With more, each would wait for so long that its pin seems to make no progress. */
  get usefulWants(): number {
    return Math.ceil((1000 * this.#bytesPerMs) / BLOCK_BYTES)
  }

  /** Waits as long as these bytes take at the limit, after those of other calls. */
  async spend(bytes: number, signal: AbortSignal): Promise<void> {
    const nowMs = performance.now()
    this.#paidAtMs = Math.max(this.#paidAtMs, nowMs - BURST_MS) + bytes / this.#bytesPerMs
    if (this.#paidAtMs > nowMs) await pause(this.#paidAtMs - nowMs, signal)
  }
}
