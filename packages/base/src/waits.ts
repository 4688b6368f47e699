/** Waits that other code can end early. */

/** Lets one loop wait until something has changed. A `wake` while nothing waits has no effect, so the loop checks its condition before each wait. */
export class Wakeup {
  #end: ((isWoken: boolean) => void) | undefined

  /** Never rejects. @param ref - whether the timer keeps the process alive @returns false at the time limit, or if the signal has aborted */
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

/** Stops waiting for work that goes on, for example because others share it. @throws the error of the work, or the reason of the signal */
export function untilAborted<T>(work: Promise<T>, signal: AbortSignal | undefined): Promise<T> {
  if (signal === undefined) return work
  return new Promise((resolve, reject) => {
    const onAbort = (): void => reject(signal.reason)
    if (signal.aborted) onAbort()
    signal.addEventListener('abort', onAbort)
    void work.then(resolve, reject).finally(() => signal.removeEventListener('abort', onAbort))
  })
}
