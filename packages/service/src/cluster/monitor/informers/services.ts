/**
 * Publishes the services of this node and the results of their checks to the other nodes. The value is `NodeServices`
 * as JSON. Called by `cluster/monitor/exchange.ts`, and read by `discovery/src/catalog/catalog.ts` on the other nodes.
 */

import { orUndefined } from '@quorate/base'
import type { PeerIdString } from '@quorate/client/api'
import { checkSchema, metaSchema, type NodeServices, serviceSchema } from '@quorate/config'
import type { Informer } from '@quorate/ports'
import * as z from 'zod'
import { measured } from './measured.ts'

export const SERVICES_METRIC = 'services'
/** The maximum length of a metric value that other nodes accept. */
const MAX_CHARACTERS = 64 * 1024

const schema = z.object({
  services: z.array(serviceSchema),
  checks: z.array(checkSchema),
  meta: metaSchema.optional()
})

/** Returns undefined if the value of a `services` metric is missing or invalid. */
export const readServices = (value: string | undefined): NodeServices | undefined =>
  orUndefined(() => schema.parse(JSON.parse(value ?? '')))

export function createServicesInformer(source: { published(): NodeServices }, ttlMs: number): Informer {
  return {
    name: SERVICES_METRIC,
    ttlMs,
    measure: async () => {
      const all = source.published()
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
      known = { value, services: readServices(value) }
      read.set(peer, known)
    }
    return known.services
  }
}
