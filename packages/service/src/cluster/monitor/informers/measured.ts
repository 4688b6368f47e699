/** Creates the metrics that informers return. */

import type { MeasuredMetric } from '../metric-store.ts'

/** A valid metric by which copies are not spread. @param weight - allocation prefers the peer with the higher one */
export function measured(name: string, value: string | number, weight = 0): MeasuredMetric {
  return { name, value: String(value), weight, partitionable: false, valid: true }
}
