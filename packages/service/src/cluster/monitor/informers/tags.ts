/**
 * Reports the tags of this peer (`region`, `group`, …) as metrics `tag:<key>`, so that copies are spread over different values. Called by
 * `cluster/monitor/exchange.ts`. All values have the same weight, so the next metric decides between them.
 */

import type { TagsSection } from '@quorate/config'
import type { Informer } from '@quorate/ports'
import { measured } from './measured.ts'

export function createTagsInformer(init: TagsSection): Informer {
  const metrics = Object.entries(init.tags).map(([key, value]) => ({
    ...measured(`tag:${key}`, value),
    partitionable: true
  }))
  return { name: 'tags', ttlMs: init.metricTtlMs, measure: async () => metrics }
}
