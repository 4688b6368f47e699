/**
 * Reports why the embedded IPFS node refuses to collect garbage, for example because it has blocks of unknown origin.
 * `alerts.ts` reads the metric.
 */

import type { IpfsConnector } from '@quorate/ipfs'
import type { Informer } from '@quorate/ports'
import { measured } from './measured.ts'

export const COLLECTION_METRIC = 'collection'
const MAX_REASON_LENGTH = 1_000

/**
 * Creates the informer. It sends no metric until garbage collection has failed once. From then on, an empty value means
 * that garbage collection works again.
 */
export function createCollectionInformer({ embedded }: IpfsConnector, ttlMs: number): Informer {
  let hasFailed = false
  return {
    name: COLLECTION_METRIC,
    ttlMs,
    measure: async (options) => {
      const failing = (await embedded?.workers(options))?.find(
        ({ name, state }) => name === 'collection' && state === 'failing'
      )
      hasFailed ||= failing !== undefined
      const reason = failing?.detail || failing?.lastError?.message || ''
      return hasFailed ? [measured(COLLECTION_METRIC, reason.slice(0, MAX_REASON_LENGTH).toWellFormed())] : []
    }
  }
}
