/**
 * A time limit whose timer is removed when the work is done. `AbortSignal.timeout` keeps its timer until it expires, so thousands of calls a second
 * would leave tens of thousands of timers. And `AbortSignal.any` takes longer than a short call to another thread.
 */

/** The owner must dispose of it. */
export class Deadline implements Disposable {
  /** Aborts at the limit, or when the outer signal aborts, with the same reason. */
  readonly signal: AbortSignal
  readonly #timer: NodeJS.Timeout | undefined
  readonly #stopFollowing: () => void
  #isPaused = false

  /**
   * @param limitMs - may be infinite
   * @param timeoutError - creates the reason of the abort at the limit
   */
  constructor(
    limitMs: number,
    outer: AbortSignal | undefined,
    timeoutError = (): Error => new DOMException(`it was not done within ${limitMs} ms`, 'TimeoutError')
  ) {
    const controller = new AbortController()
    this.signal = controller.signal
    const onAbort = (): void => controller.abort(outer?.reason)
    if (outer?.aborted === true) onAbort()
    outer?.addEventListener('abort', onAbort)
    this.#stopFollowing = () => outer?.removeEventListener('abort', onAbort)
    if (!Number.isFinite(limitMs)) return
    this.#timer = setTimeout(() => {
      if (this.#isPaused) this.#timer?.refresh()
      else controller.abort(timeoutError())
    }, limitMs)
  }

  /** Stops the time limit, for example while the caller processes a part of the answer. */
  pause(): void {
    this.#isPaused = true
  }

  /** Starts the time limit again, with the full time. */
  resume(): void {
    this.#isPaused = false
    this.#timer?.refresh()
  }

  [Symbol.dispose](): void {
    clearTimeout(this.#timer)
    this.#stopFollowing()
  }
}
