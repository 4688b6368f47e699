/** The clock and timers of the tracker, which tests replace. */

export interface TrackerClock {
  /** Milliseconds since the Unix epoch, because times of operations are stored on disk. */
  now(): number
  /** Milliseconds since a fixed time. Measures durations, because `now` jumps when the system clock is set. */
  elapsed(): number
  /**
   * Calls `callback` once after the delay, and returns a function that cancels it. The timer does not keep the process alive. Delays of more
   * than 24 days, also infinite ones, end early, so the caller must check the time again.
   */
  after(delayMs: number, callback: () => void): () => void
}

/** Node treats longer delays as 1 ms. */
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

/** Like `pause` of `@quorate/base`, with the timers of `clock`. */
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
