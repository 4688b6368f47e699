/** Timers of Node that do not keep the process alive. Used by the driver's clock, and by the storage if it gets no other clock. */

export interface Timers {
  /** Calls `callback` once after `delayMs`. The result cancels the call. */
  after(delayMs: number, callback: () => void): () => void
}

export const systemTimers: Timers = {
  after(delayMs, callback) {
    const timer = setTimeout(callback, delayMs).unref()
    return () => clearTimeout(timer)
  }
}
