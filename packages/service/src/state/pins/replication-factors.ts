/**
 * Checks the replication factors of a pin that comes from a request or a backup. The error messages match IPFS
 * Cluster's.
 */

import { InvalidPinError } from '@quorate/client/api'

/** @throws {InvalidPinError} if the factors of a pin contradict each other */
export function checkFactors(min: number, max: number): void {
  if (min === 0 || max === 0) throw new InvalidPinError('cluster.replication_factor_min and max must be set')
  if (min > 0 && max > 0 && min > max) {
    throw new InvalidPinError(`cluster.replication_factor_min is larger than max: ${min} > ${max}`)
  }
  if (min < -1)
    throw new InvalidPinError(
      `cluster.replication_factor_min is wrong: ${min}. Allowed are 1 or more, and -1 for all peers`
    )
  if (max < -1)
    throw new InvalidPinError(
      `cluster.replication_factor_max is wrong: ${max}. Allowed are 1 or more, and -1 for all peers`
    )
  if ((min === -1) !== (max === -1)) {
    throw new InvalidPinError(
      `cluster.replication_factor_min and max must be -1 when one of them is: min is ${min}, max is ${max}. Set both`
    )
  }
}
