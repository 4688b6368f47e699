/** Pauses that a signal ends, and pauses that grow after each failure. */

/** Never rejects. @param ref - whether the timer keeps the process alive @returns false if the signal has aborted */
export function pause(ms: number, signal: AbortSignal | undefined, { ref = true } = {}): Promise<boolean> {
  if (signal?.aborted === true) return Promise.resolve(false)
  return new Promise((resolve) => {
    const end = (): void => {
      clearTimeout(timer)
      signal?.removeEventListener('abort', end)
      resolve(signal?.aborted !== true)
    }
    const timer = setTimeout(end, ms)
    if (!ref) timer.unref()
    signal?.addEventListener('abort', end)
  })
}

/** `min(firstMs * 2 ** doublings, longestMs)` */
export const backoffMs = (firstMs: number, longestMs: number, doublings: number): number =>
  Math.min(firstMs * 2 ** Math.min(doublings, 64), longestMs)

/** A pause that doubles each time, up to a limit. */
export class Backoff {
  readonly #firstMs: number
  readonly #longestMs: number
  #count = 0

  constructor(firstMs: number, longestMs: number) {
    this.#firstMs = firstMs
    this.#longestMs = longestMs
  }

  /** The length of the next pause. */
  get ms(): number {
    return backoffMs(this.#firstMs, this.#longestMs, this.#count)
  }

  /** @returns the length of this pause. The next one is longer */
  next(): number {
    return backoffMs(this.#firstMs, this.#longestMs, this.#count++)
  }

  /** Makes the next pause. @returns false if the signal has aborted */
  wait(signal: AbortSignal | undefined): Promise<boolean> {
    return pause(this.next(), signal)
  }

  reset(): void {
    this.#count = 0
  }
}
