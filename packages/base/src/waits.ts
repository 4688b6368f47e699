/** Helpers for waiting that other code can interrupt. */

/**
 * Lets a single loop sleep until something changes. Calling `wake` has no effect while the loop is not waiting, so the
 * loop must check its condition before each wait.
 */
export class Wakeup {
  #end: ((isWoken: boolean) => void) | undefined

  /**
   * Waits until `wake` is called. Never rejects.
   *
   * @param ref - whether the timer keeps the process alive
   * @returns true if woken, and false if `limitMs` has passed or the signal has aborted
   */
  wait(limitMs?: number, signal?: AbortSignal, { ref = true } = {}): Promise<boolean> {
    if (signal?.aborted === true) return Promise.resolve(false)
    return new Promise((resolve) => {
      const end = (isWoken: boolean): void => {
        clearTimeout(timer)
        signal?.removeEventListener('abort', giveUp)
        if (this.#end === end) this.#end = undefined
        resolve(isWoken)
      }
      const giveUp = (): void => end(false)
      const timer = limitMs === undefined ? undefined : setTimeout(giveUp, limitMs)
      if (!ref) timer?.unref()
      signal?.addEventListener('abort', giveUp)
      this.#end = end
    })
  }

  wake(): void {
    this.#end?.(true)
  }
}

/**
 * Waits for `work`, but rejects as soon as the signal aborts. The work itself is not cancelled, so other callers can
 * keep waiting for it.
 *
 * @throws the error of the work, or the abort reason of the signal
 */
export function untilAborted<T>(work: Promise<T>, signal: AbortSignal | undefined): Promise<T> {
  if (signal === undefined) return work
  return new Promise((resolve, reject) => {
    const onAbort = (): void => reject(signal.reason)
    if (signal.aborted) onAbort()
    signal.addEventListener('abort', onAbort)
    void work.then(resolve, reject).finally(() => signal.removeEventListener('abort', onAbort))
  })
}
