/**
 * Pauses that a signal can end, and pauses that grow after each failure. All packages pause through this file, except
 * `@quorate/client`, which imports no other package, and Raft's driver, whose clock is injected. The file has an entry
 * of its own, because the web page uses it too.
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
 * A {@link pause} for work that must fail when it is aborted.
 *
 * @throws an `AbortError` like that of Node's own functions, with the reason of the signal as its `cause`
 */
export async function pauseOrThrow(ms: number, signal: AbortSignal | undefined, { ref = true } = {}): Promise<void> {
  if (await pause(ms, signal, { ref })) return
  const error = new Error('The operation was aborted', { cause: signal?.reason })
  throw Object.assign(error, { name: 'AbortError', code: 'ABORT_ERR' })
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
