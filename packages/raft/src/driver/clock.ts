/** The driver's default `Clock`: the monotonic clock, and timers that do not keep the process alive. */

import { systemTimers } from '@quorate/base/disk'
import type { Clock } from '../ports.ts'

export const systemClock: Clock = {
  ...systemTimers,
  now: () => performance.now(),
  soon(callback) {
    setImmediate(callback)
  }
}

/** Resolves after `ms`, or once `signal` aborts if that is earlier. Never rejects. */
export function delay(clock: Pick<Clock, 'after'>, ms: number, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const done = (): void => {
      cancel()
      signal.removeEventListener('abort', done)
      resolve()
    }
    const cancel = clock.after(ms, done)
    signal.addEventListener('abort', done, { once: true })
  })
}
