/**
 * Reports problems with pins in two metrics, which `alerts.ts` reads. `pin_errors` is the number of pins that fail on
 * this peer. `missing_copies` is the number of pins with too few copies, which only the leader counts. Called by
 * `cluster/monitor/exchange.ts`.
 */

import type { Informer } from '@quorate/ports'
import { measured } from './measured.ts'

export interface PinProblemsSource {
  readonly failedPinCount: () => number
  /** Returns the number of pins with too few copies, or undefined if this peer is not the leader. */
  readonly missingCopiesCount: () => number | undefined
}

export function createPinProblemsInformer(source: PinProblemsSource, ttlMs: number): Informer {
  return {
    name: 'pin_problems',
    ttlMs,
    measure: async () => [
      measured('pin_errors', source.failedPinCount()),
      measured('missing_copies', source.missingCopiesCount() ?? 0)
    ]
  }
}
