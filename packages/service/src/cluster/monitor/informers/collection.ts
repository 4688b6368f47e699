/** Reports why the embedded IPFS node refuses to collect garbage, for example because it has blocks of unknown origin. `alerts.ts` reads the metric. */

import type { IpfsConnector } from '@quorate/ipfs'
import type { Informer } from '@quorate/ports'
import { measured } from './measured.ts'

export const COLLECTION_METRIC = 'collection'
const MAX_REASON_LENGTH = 1_000

/** A node whose collection has never failed sends no metric. Afterwards the empty value says that it works. */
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
      const value = failing?.detail.slice(0, MAX_REASON_LENGTH).toWellFormed() ?? ''
      return hasFailed ? [measured(COLLECTION_METRIC, value)] : []
    }
  }
}
