/**
 * Reports whether this server has writes that the rest of the cluster has lost. That happens when a majority of the
 * servers is restored from older copies of their data. `alerts.ts` reads the metric. Called by
 * `cluster/monitor/exchange.ts`.
 */

import type { Informer } from '@quorate/ports'
import { measured } from './measured.ts'

export const LOST_WRITES_METRIC = 'lost_writes'

/** @param alarms - returns how often Raft has raised each alarm code since the peer started */
export const createLostWritesInformer = (alarms: () => Readonly<Record<string, number>>, ttlMs: number): Informer => ({
  name: LOST_WRITES_METRIC,
  ttlMs,
  measure: async () => [measured(LOST_WRITES_METRIC, alarms()['commit-lost'] ?? 0)]
})
