/**
 * Reports the number of pending pins on this peer, so that new pins can be allocated to peers with shorter queues. Called by
 * `cluster/monitor/exchange.ts`.
 */

import type { Informer } from '@quorate/ports'
import { measured } from './measured.ts'

export interface PinqueueInformerInit {
  readonly metricTtlMs: number
  /** Queue lengths are rounded down to a multiple of this. Among equal ones the next metric decides. 0 or 1: no rounding. */
  readonly weightBucketSize: number
}

export function createPinqueueInformer(source: { queuedPinCount(): number }, init: PinqueueInformerInit): Informer {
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
