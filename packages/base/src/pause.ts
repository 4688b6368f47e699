/**
 * Abortable sleeps and exponential backoff. All packages use this file to sleep, except `@quorate/client`, which
 * imports no other package, and the Raft driver, whose clock is injected. This file is a separate entry point of the
 * package, because the web page imports it too.
 */

/**
 * Waits for `ms` milliseconds, or until the signal aborts. Never rejects.
 *
 * @param ref - whether the timer keeps the process alive
 * @returns false if the signal has aborted
 */
export function pause(ms: number, signal?: AbortSignal, { ref = true } = {}): Promise<boolean> {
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

/**
 * Like {@link pause}, but rejects when the signal aborts.
 *
 * @throws an `AbortError`, as Node's own functions do, whose `cause` is the signal's abort reason
 */
export async function pauseOrThrow(ms: number, signal: AbortSignal | undefined, { ref = true } = {}): Promise<void> {
  if (await pause(ms, signal, { ref })) return
  const error = new Error('The operation was aborted', { cause: signal?.reason })
  throw Object.assign(error, { name: 'AbortError', code: 'ABORT_ERR' })
}

/** Returns the delay of an exponential backoff: `min(firstMs * 2 ** doublings, longestMs)`. */
export const backoffMs = (firstMs: number, longestMs: number, doublings: number): number =>
  Math.min(firstMs * 2 ** Math.min(doublings, 64), longestMs)

/** Exponential backoff: a delay that doubles after each use, up to a maximum. */
export class Backoff {
  readonly #firstMs: number
  readonly #longestMs: number
  #count = 0

  constructor(firstMs: number, longestMs: number) {
    this.#firstMs = firstMs
    this.#longestMs = longestMs
  }

  /** The next delay, without advancing the backoff. */
  get ms(): number {
    return backoffMs(this.#firstMs, this.#longestMs, this.#count)
  }

  /** Returns the next delay, and doubles the delay that follows it. */
  next(): number {
    return backoffMs(this.#firstMs, this.#longestMs, this.#count++)
  }

  /**
   * Sleeps for the next delay.
   *
   * @returns false if the signal has aborted
   */
  wait(signal: AbortSignal | undefined): Promise<boolean> {
    return pause(this.next(), signal)
  }

  reset(): void {
    this.#count = 0
  }
}
