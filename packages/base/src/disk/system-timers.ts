/** Timers of Node that do not keep the process alive. Tests pass other `Timers`. */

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
