/** Counts the parameter `expire-in` of a pin from the time of the cluster, and not from the system clock of the peer that takes the request. */

import { clusterClock } from '@quorate/ports'

/** @throws {ApiError} `not-ready` if the query sets the expiry of a pin in this way, and the time is not known yet */
export function readOnClusterTime<T>(query: URLSearchParams, read: (query: URLSearchParams, nowMs: number) => T): T {
  const options = read(query, clusterClock.latest())
  if (query.has('expire-in') && 'expireAtMs' in Object(options)) clusterClock.requireKnown()
  return options
}
