/** An interface for clocks and timers that tests can replace. The pin tracker and the monitor use it. */

export interface TrackerClock {
  /** Returns milliseconds since the Unix epoch. Use it for times that are stored on disk. */
  now(): number
  /**
   * Returns the milliseconds of a monotonic clock. Use it for durations, because `now` jumps when the system clock is
   * set.
   */
  elapsed(): number
  /**
   * Calls `callback` once after the delay, and returns a function that cancels the timer. The timer does not keep the
   * process alive. A delay of more than 24 days, including an infinite one, fires early, so the caller must check the
   * time again.
   */
  after(delayMs: number, callback: () => void): () => void
}

/** The longest delay that `setTimeout` accepts. Node treats a longer delay as 1 ms. */
const LONGEST_DELAY_MS = 2 ** 31 - 1

export const systemClock: TrackerClock = {
  now: () => Date.now(),
  elapsed: () => performance.now(),
  after(delayMs, callback) {
    const timer = setTimeout(callback, Math.min(delayMs, LONGEST_DELAY_MS))
    timer.unref()
    return () => clearTimeout(timer)
  }
}

/** Waits for `ms` on the timers of `clock`. Resolves early if the signal aborts. */
export function pauseOn(clock: TrackerClock, ms: number, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const end = (): void => {
      cancel()
      signal.removeEventListener('abort', end)
      resolve()
    }
    const cancel = clock.after(ms, end)
    signal.addEventListener('abort', end)
    if (signal.aborted) end()
  })
}
