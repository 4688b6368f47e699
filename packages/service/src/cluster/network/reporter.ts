/** Logs why peers cannot connect or are refused. They try again and again, so the same problem is not logged each time. */

import { BoundedMap, type Logger } from '@quorate/base'

/** Pause before the same problem with the same peer is logged again. */
const REPORT_INTERVAL_MS = 30_000
/** The maximum number of problems to remember for this. The oldest is dropped. */
const MAX_REPORTED = 1_000

/** @param intervalMs - `Infinity`: each problem is logged once. @default 30 s */
export function createReporter(
  logger: Logger,
  intervalMs = REPORT_INTERVAL_MS
): (problem: string, address: string, message: string) => void {
  const reportedAtMs = new BoundedMap<string, number>(MAX_REPORTED)
  return (problem, address, message) => {
    // Without the port, because each incoming connection has a different one.
    const key = `${problem} ${address.replace(/\/tcp\/\d+.*/, '')}`
    const now = performance.now()
    if (now - (reportedAtMs.get(key) ?? Number.NEGATIVE_INFINITY) < intervalMs) return
    reportedAtMs.set(key, now)
    logger.warn({ address }, message)
  }
}
