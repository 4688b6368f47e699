/** Creates the metrics that informers return. */

import type { MeasuredMetric } from '../metric-store.ts'

/**
 * Creates a valid metric that is not partitionable, which means that allocation does not spread copies over its values.
 *
 * @param weight - allocation prefers the peer with the higher weight
 */
export function measured(name: string, value: string | number, weight = 0): MeasuredMetric {
  return { name, value: String(value), weight, partitionable: false, valid: true }
}
