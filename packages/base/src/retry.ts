/** Retries a call with exponential backoff until it succeeds. */

import { Backoff } from './pause.ts'
import type { AbortOptions } from './types.ts'

export interface RetryInit extends AbortOptions {
  readonly firstPauseMs: number
  /**
   * The maximum pause between attempts. The pause doubles after each failure until it reaches this value.
   *
   * @default firstPauseMs
   */
  readonly longestPauseMs?: number
  /**
   * No new attempt starts once this much time has passed. A running attempt is not interrupted.
   *
   * @default no limit
   */
  readonly timeoutMs?: number
  /**
   * Decides whether an error is worth retrying.
   *
   * @default every error is retried
   */
  readonly isTemporary?: (error: unknown) => boolean
}

/**
 * Calls `attempt` until it succeeds, and returns its result.
 *
 * @param attempt - must be safe to repeat
 * @throws the error of the last attempt, or the abort reason of the signal
 */
export async function retry<T>(attempt: () => Promise<T>, init: RetryInit): Promise<T> {
  const { firstPauseMs, longestPauseMs = firstPauseMs, timeoutMs = Number.POSITIVE_INFINITY, signal } = init
  const endMs = performance.now() + timeoutMs
  for (const backoff = new Backoff(firstPauseMs, longestPauseMs); ; await backoff.wait(signal)) {
    signal?.throwIfAborted()
    try {
      return await attempt()
    } catch (error) {
      if (init.isTemporary?.(error) === false || performance.now() + backoff.ms > endMs) throw error
    }
  }
}
