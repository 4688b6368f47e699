/** Repeats a call until it succeeds, with growing pauses. */

import { Backoff } from './pause.ts'
import type { AbortOptions } from './types.ts'

export interface RetryInit extends AbortOptions {
  readonly firstPauseMs: number
  /** The pause doubles after each failure, up to this. @default firstPauseMs */
  readonly longestPauseMs?: number
  /** No attempt begins after this time. @default no limit */
  readonly timeoutMs?: number
  /** Whether another attempt may succeed after this error. @default always */
  readonly isTemporary?: (error: unknown) => boolean
}

/**
 * @param attempt - must be safe to repeat
 * @throws the error of the last attempt, or the reason of the signal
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
