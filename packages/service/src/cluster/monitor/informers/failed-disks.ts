/**
 * Reports how many of the embedded IPFS node's configured disks are missing or have errors. `alerts.ts` reads the
 * metric.
 */

import type { IpfsConnector } from '@quorate/ipfs'
import type { Informer } from '@quorate/ports'
import { measured } from './measured.ts'

export const FAILED_DISKS_METRIC = 'failed_disks'

/** Creates the informer. It sends no metric if the node has no configured list of disks. */
export const createFailedDisksInformer = ({ embedded }: IpfsConnector, ttlMs: number): Informer => ({
  name: FAILED_DISKS_METRIC,
  ttlMs,
  measure: async (options) => {
    // Errors are ignored here, because a different alert reports an IPFS node that does not respond.
    const disks = (await embedded?.disks?.(options).catch(() => [])) ?? []
    const failed = disks.filter(({ detail }) => detail !== '')
    return disks.length === 0 ? [] : [measured(FAILED_DISKS_METRIC, failed.length)]
  }
})
