/**
 * Reports whether this server has writes that the cluster has lost, because a majority of the servers was restored from older copies. `alerts.ts` reads
 * the metric. Called by `cluster/monitor/exchange.ts`.
 */

import type { Informer } from '@quorate/ports'
import { measured } from './measured.ts'

export const LOST_WRITES_METRIC = 'lost_writes'

/** @param alarms - the alarms of the consensus since the start, by code */
export const createLostWritesInformer = (alarms: () => Readonly<Record<string, number>>, ttlMs: number): Informer => ({
  name: LOST_WRITES_METRIC,
  ttlMs,
  measure: async () => [measured(LOST_WRITES_METRIC, alarms()['commit-lost'] ?? 0)]
})
