/**
 * Makes the `expire-in` parameter of a pin relative to the cluster clock, instead of the system clock of the peer that
 * receives the request.
 */

import { clusterClock } from '@quorate/rules'

/**
 * Parses a query with `read`, passing it the cluster's time as the current time.
 *
 * @throws {ApiError} `not-ready` if the query sets a pin's expiry with `expire-in` and the cluster's time is not known
 *   yet
 */
export function readOnClusterTime<T>(query: URLSearchParams, read: (query: URLSearchParams, nowMs: number) => T): T {
  const options = read(query, clusterClock.latest())
  if (query.has('expire-in') && 'expireAtMs' in Object(options)) clusterClock.requireKnown()
  return options
}
