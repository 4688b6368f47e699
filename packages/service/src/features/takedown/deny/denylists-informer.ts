/** Reports how many denylist files of this peer cannot be used. `alerts.ts` reads the metric. */

import type { Informer } from '@quorate/ports'
import { measured } from '../../../cluster/monitor/informers/measured.ts'

export const DENYLISTS_METRIC = 'unusable_denylists'

interface Files {
  statuses(): readonly unknown[]
  unusable(): readonly string[]
}

/** A peer without such files sends no metric. */
export const createDenylistsInformer = (files: Files, ttlMs: number): Informer => ({
  name: DENYLISTS_METRIC,
  ttlMs,
  measure: async () => (files.statuses().length === 0 ? [] : [measured(DENYLISTS_METRIC, files.unusable().length)])
})
