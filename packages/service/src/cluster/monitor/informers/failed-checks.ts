/** Reports how many internal checks (`invariant`) have failed since the start. `alerts.ts` reads the metric. */

import type { IpfsConnector } from '@quorate/ipfs'
import type { Informer } from '@quorate/ports'
import { measured } from './measured.ts'

export const FAILED_CHECKS_METRIC = 'failed_checks'

/**
 * Creates the informer. It sends no metric until a check has failed.
 *
 * @param ownCount - returns the number for the main thread. The embedded node has a thread of its own
 */
export const createFailedChecksInformer = (
  ownCount: () => number,
  { embedded }: IpfsConnector,
  ttlMs: number
): Informer => ({
  name: FAILED_CHECKS_METRIC,
  ttlMs,
  measure: async (options) => {
    const ofNode = (await embedded?.workers(options))?.find(({ name }) => name === 'checks')
    const count = ownCount() + (ofNode?.progress?.done ?? 0)
    return count > 0 ? [measured(FAILED_CHECKS_METRIC, count)] : []
  }
})
