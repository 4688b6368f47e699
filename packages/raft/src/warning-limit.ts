/**
 * Limits the log lines that peers can cause. Of each kind of warning, a few are written per interval. The next one
 * after that says how many were omitted. The driver uses it for alarms, and the transport for refused peers.
 */

import type { RaftLogger } from './api.ts'

const MAX_LINES = 5
const WINDOW_MS = 10_000

export class WarningLimit {
  readonly #logger: Pick<RaftLogger, 'warn'> | undefined
  readonly #now: () => number
  #windowEndMs = Number.NEGATIVE_INFINITY
  #lines = 0

  constructor(logger: Pick<RaftLogger, 'warn'> | undefined, now: () => number) {
    this.#logger = logger
    this.#now = now
  }

  warn(message: string): void {
    const nowMs = this.#now()
    let leftOut = 0
    if (nowMs >= this.#windowEndMs) {
      leftOut = Math.max(0, this.#lines - MAX_LINES)
      this.#windowEndMs = nowMs + WINDOW_MS
      this.#lines = 0
    }
    if (++this.#lines > MAX_LINES) return
    this.#logger?.warn(leftOut === 0 ? message : `${message} (${leftOut} similar warnings were omitted)`)
  }
}
