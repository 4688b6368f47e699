/** Limits the total rate, in bytes per second, at which the pins of a node fetch blocks. Used by `pin-fetcher.ts`. */

import { pause } from '@quorate/base'

/** The size of a typical block. */
const BLOCK_BYTES = 256 * 1024
/**
 * Maximum idle time that is credited to later transfers. After a pause, this allows a burst of 250 ms worth of bytes.
 */
const BURST_MS = 250

export class Bandwidth {
  readonly #bytesPerMs: number
  /**
   * The time (`performance.now()`) at which all bytes fetched so far would have arrived if they had been sent exactly
   * at the rate limit.
   */
  #paidAtMs = 0

  /** @param bytesPerSecond - the rate limit, or 0 for no limit */
  constructor(bytesPerSecond: number) {
    this.#bytesPerMs = bytesPerSecond / 1000 || Number.POSITIVE_INFINITY
  }

  /**
   * How many blocks all pins together should request at a time: as many as the rate limit allows in one second. With
   * more requests, each block would wait so long that its pin would seem to make no progress.
   */
  get usefulWants(): number {
    return Math.ceil((1000 * this.#bytesPerMs) / BLOCK_BYTES)
  }

  /**
   * Charges `bytes` against the rate limit, and waits until the limit allows for these bytes and for the bytes of all
   * earlier calls.
   */
  async spend(bytes: number, signal: AbortSignal): Promise<void> {
    const nowMs = performance.now()
    this.#paidAtMs = Math.max(this.#paidAtMs, nowMs - BURST_MS) + bytes / this.#bytesPerMs
    if (this.#paidAtMs > nowMs) await pause(this.#paidAtMs - nowMs, signal)
  }
}
