/**
 * Timers for periodic checks. Waking a sleeping thread costs more processor time than most checks do, so these timers
 * end on a common *beat*, and the checks of a thread share one wake-up. A check may therefore come earlier than its
 * interval says, but never later. Do not use these timers for timeouts.
 */

import { pause } from './pause.ts'

const BEAT_MS = 500
/** Node's timers may fire slightly early. A beat that is at most this far ahead counts as reached. */
const EARLY_MS = 5

/**
 * Returns the time until the last beat that is at most `intervalMs` away.
 *
 * @param beatMs - the time between two beats, which must not exceed `intervalMs`
 */
export function untilBeat(intervalMs: number, beatMs = Math.min(BEAT_MS, intervalMs)): number {
  const lateMs = ((performance.now() + intervalMs + EARLY_MS) % beatMs) - EARLY_MS
  return lateMs > 0 ? Math.min(intervalMs, Math.ceil(intervalMs - lateMs)) : intervalMs
}

/**
 * Waits for the next round of a periodic check. The timer does not keep the process alive.
 *
 * @returns false if the signal has aborted
 */
export const nextBeat = (intervalMs: number, signal: AbortSignal): Promise<boolean> =>
  pause(untilBeat(intervalMs), signal, { ref: false })

/** Calls `check` periodically until the result is disposed of. The timer does not keep the process alive. */
export function everyBeat(intervalMs: number, check: () => void): Disposable {
  let timer: NodeJS.Timeout
  const schedule = (): void => {
    timer = setTimeout(fire, untilBeat(intervalMs)).unref()
  }
  const fire = (): void => {
    schedule()
    check()
  }
  schedule()
  return { [Symbol.dispose]: () => clearTimeout(timer) }
}
