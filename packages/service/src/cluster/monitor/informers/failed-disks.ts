/** Reports how many of the listed disks of the embedded IPFS node are missing or have errors. `alerts.ts` reads the metric. */

import type { IpfsConnector } from '@quorate/ipfs'
import type { Informer } from '@quorate/ports'
import { measured } from './measured.ts'

export const FAILED_DISKS_METRIC = 'failed_disks'

/** A node without a list of disks sends no metric. */
export const createFailedDisksInformer = ({ embedded }: IpfsConnector, ttlMs: number): Informer => ({
  name: FAILED_DISKS_METRIC,
  ttlMs,
  measure: async (options) => {
    // Another alert reports a node that does not answer.
    const disks = (await embedded?.disks?.(options).catch(() => [])) ?? []
    const failed = disks.filter(({ detail }) => detail !== '')
    return disks.length === 0 ? [] : [measured(FAILED_DISKS_METRIC, failed.length)]
  }
})
