/**
 * An interface for timers that tests can replace, and its implementation with Node.js timers that do not keep the
 * process alive.
 */

export interface Timers {
  /** Calls `callback` once after `delayMs`. Returns a function that cancels the timer. */
  after(delayMs: number, callback: () => void): () => void
}

export const systemTimers: Timers = {
  after(delayMs, callback) {
    const timer = setTimeout(callback, delayMs).unref()
    return () => clearTimeout(timer)
  }
}
