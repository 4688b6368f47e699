/**
 * Reports the tags of this peer, such as `region` or `group`, as metrics named `tag:<key>`. Allocation spreads the
 * copies of a pin over peers with different values. All values have the same weight, so the next metric of the
 * allocator decides between them. Called by `cluster/monitor/exchange.ts`.
 */

import type { Section } from '@quorate/config'
import type { Informer } from '@quorate/ports'
import { measured } from './measured.ts'

export function createTagsInformer(init: Section<'tags'>): Informer {
  const metrics = Object.entries(init.tags).map(([key, value]) => ({
    ...measured(`tag:${key}`, value),
    partitionable: true
  }))
  return { name: 'tags', ttlMs: init.metricTtlMs, measure: async () => metrics }
}
