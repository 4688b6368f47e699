/**
 * Logs why peers cannot connect or are refused. Such peers retry constantly, so repeated reports of the same problem
 * are suppressed.
 */

import { BoundedMap, type Logger } from '@quorate/base'

/** The minimum time before the same problem with the same peer is logged again. */
const REPORT_INTERVAL_MS = 30_000
/** Maximum number of reported problems that are remembered. Beyond that, the oldest is forgotten. */
const MAX_REPORTED = 1_000

/**
 * Creates a function that logs a problem unless it was logged recently for the same address.
 *
 * @param intervalMs - the minimum time between two equal reports, 30 s by default. With `Infinity`, each problem is
 *   logged only once
 */
export function createReporter(
  logger: Logger,
  intervalMs = REPORT_INTERVAL_MS
): (problem: string, address: string, message: string) => void {
  const reportedAtMs = new BoundedMap<string, number>(MAX_REPORTED)
  return (problem, address, message) => {
    // The key leaves out the port, because each incoming connection has a different one.
    const key = `${problem} ${address.replace(/\/tcp\/\d+.*/, '')}`
    const now = performance.now()
    if (now - (reportedAtMs.get(key) ?? Number.NEGATIVE_INFINITY) < intervalMs) return
    reportedAtMs.set(key, now)
    logger.warn({ address }, message)
  }
}
