/**
 * Publishes the services of this node and the results of their checks to the other nodes. The value is `NodeServices`
 * as JSON. Called by `cluster/monitor/exchange.ts`, and read by `discovery/src/catalog/catalog.ts` on the other nodes.
 */

import { orUndefined } from '@quorate/base'
import type { PeerIdString } from '@quorate/client/api'
import {
  checkSchema,
  MAX_PUBLISHED_TEXT,
  metaSchema,
  type NodeServices,
  type Service,
  serviceSchema
} from '@quorate/config'
import type { Informer } from '@quorate/ports'
import * as z from 'zod'
import { measured } from './measured.ts'

export const SERVICES_METRIC = 'services'
/** The maximum length of a metric value that other nodes accept. */
const MAX_CHARACTERS = 64 * 1024

/**
 * Earlier releases refuse tags above a certain length. Such tags are therefore sent in the separate field `longTags`,
 * which those releases ignore. Each entry is a tag's position in the full list, followed by the tag.
 */
const longTagsSchema = z.array(z.tuple([z.int().min(0), z.string()])).optional()

const schema = z.object({
  services: z.array(
    serviceSchema.extend({ longTags: longTagsSchema }).transform(({ longTags = [], ...service }) => {
      for (const [at, tag] of longTags) service.tags.splice(at, 0, tag)
      return service
    })
  ),
  checks: z.array(checkSchema),
  meta: metaSchema.optional()
})

function withLongTagsApart(service: Service): object {
  const isLong = (tag: string): boolean => tag.length > MAX_PUBLISHED_TEXT
  const longTags = [...service.tags.entries()].filter(([, tag]) => isLong(tag))
  return longTags.length === 0 ? service : { ...service, tags: service.tags.filter((tag) => !isLong(tag)), longTags }
}

export function createServicesInformer(source: { published(): NodeServices }, ttlMs: number): Informer {
  return {
    name: SERVICES_METRIC,
    ttlMs,
    measure: async () => {
      const published = source.published()
      const all = { ...published, services: published.services.map(withLongTagsApart) }
      const full = JSON.stringify(all)
      const withoutOutput = { ...all, checks: all.checks.map((check) => ({ ...check, output: '' })) }
      const value = full.length > MAX_CHARACTERS ? JSON.stringify(withoutOutput) : full
      return [measured(SERVICES_METRIC, value)]
    }
  }
}

/**
 * Creates a function that returns the services that another node has published. Invalid values are ignored.
 *
 * @param lastValue - returns the latest value of a node's `services` metric
 */
export function createServicesReader(lastValue: (peer: PeerIdString) => string | undefined) {
  const read = new Map<PeerIdString, { readonly value: string; readonly services: NodeServices | undefined }>()
  return (peer: PeerIdString): NodeServices | undefined => {
    const value = lastValue(peer)
    if (value === undefined) {
      read.delete(peer)
      return undefined
    }
    let known = read.get(peer)
    if (known?.value !== value) {
      known = { value, services: orUndefined(() => schema.parse(JSON.parse(value))) }
      read.set(peer, known)
    }
    return known.services
  }
}
