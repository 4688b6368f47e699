/**
 * Publishes the services of this node and the results of their checks to the other nodes. The value is `NodeServices` as JSON. Called by
 * `cluster/monitor/exchange.ts`, and read by `discovery/src/catalog/catalog.ts` on the other nodes.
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
/** The maximum size of a metric that nodes accept. */
const MAX_CHARACTERS = 64 * 1024

/** Tags that earlier releases would refuse travel in a key that they ignore, each with its position among all tags. */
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
 * Creates a function that reads the published services of other nodes. Ignores invalid values.
 *
 * @param lastValue - returns the last value of a node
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
