/**
 * A timeout whose timer is cleared as soon as the work is done. The built-in alternatives are too expensive.
 * `AbortSignal.timeout` keeps its timer until it expires, so thousands of calls per second would leave tens of
 * thousands of timers. `AbortSignal.any` takes longer than a short call to another thread.
 */

/** A timeout combined with an optional outer abort signal. The code that creates a deadline must dispose of it. */
export class Deadline implements Disposable {
  /**
   * Aborts when the timeout expires or when the outer signal aborts. In the second case it has the outer signal's
   * reason.
   */
  readonly signal: AbortSignal
  readonly #timer: NodeJS.Timeout | undefined
  readonly #stopFollowing: () => void
  #isPaused = false

  /**
   * @param limitMs - the timeout, or `Infinity` for none
   * @param timeoutError - creates the abort reason when the timeout expires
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

  /** Suspends the timeout, for example while the caller processes part of a response. */
  pause(): void {
    this.#isPaused = true
  }

  /** Restarts the timeout with its full duration. */
  resume(): void {
    this.#isPaused = false
    this.#timer?.refresh()
  }

  [Symbol.dispose](): void {
    clearTimeout(this.#timer)
    this.#stopFollowing()
  }
}
