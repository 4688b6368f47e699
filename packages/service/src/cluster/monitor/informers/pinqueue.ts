/**
 * Reports the number of pending pins on this peer, so that new pins can be allocated to peers with shorter queues.
 * Called by `cluster/monitor/exchange.ts`.
 */

import type { Section } from '@quorate/config'
import type { Informer } from '@quorate/ports'
import { measured } from './measured.ts'

/**
 * Queue lengths are rounded down to a multiple of `weightBucketSize`, so that the next metric decides between peers
 * with similar queues. A size of 0 or 1 means no rounding.
 */
export function createPinqueueInformer(source: { queuedPinCount(): number }, init: Section<'pinqueue'>): Informer {
  const bucketSize = Math.max(1, init.weightBucketSize)
  return {
    name: 'pinqueue',
    ttlMs: init.metricTtlMs,
    async measure() {
      const count = source.queuedPinCount()
      // `0 -` avoids a weight of -0 for an empty queue.
      const weight = 0 - Math.floor(count / bucketSize)
      return [measured('pinqueue', count, weight)]
    }
  }
}
