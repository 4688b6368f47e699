/** The types of services and health checks: how they are defined, and how nodes publish them to the catalog. */

import * as z from 'zod'

export const checkStatuses = ['passing', 'warning', 'critical'] as const
export type CheckStatus = (typeof checkStatuses)[number]

/** Maximum length of a text in a published service or check. */
export const MAX_PUBLISHED_TEXT = 1024

// The schemas validate the services and checks received from other nodes. So that different releases can work
// together, unknown keys are dropped.

const text = z.string().max(MAX_PUBLISHED_TEXT)
const uint16 = z.int().min(0).max(65_535)

export const metaSchema = z.record(z.string(), text)

export const checkSchema = z.object({
  /** Unique among the checks of one node. */
  id: text,
  name: text,
  status: z.enum(checkStatuses),
  notes: text,
  /** The message from the most recent run of the check. */
  output: text,
  /**
   * The service that this check monitors. Empty for a check of the node itself, which affects all services on that
   * node.
   */
  serviceId: text
})

export type Check = Readonly<z.infer<typeof checkSchema>>

export const serviceSchema = z.object({
  /** Unique among the services of one node. */
  id: text,
  name: text,
  tags: z.array(z.string()),
  meta: metaSchema,
  /** An IP address or a DNS name. If empty, the service has the address of its node. */
  address: text,
  port: uint16,
  /**
   * The weight of the service's DNS `SRV` record while its status is passing or warning. The default is
   * `DEFAULT_WEIGHTS`.
   */
  weights: z.object({ passing: uint16, warning: uint16 }).optional(),
  /** Additional addresses of the service, indexed by names such as `lan` and `wan`. */
  taggedAddresses: z.record(z.string(), z.object({ address: text, port: uint16 })).optional(),
  /** Reported by Consul's API, but without any effect, because no other node can change the tags of a service. */
  enableTagOverride: z.boolean().optional()
})

export type Service = Readonly<Omit<z.infer<typeof serviceSchema>, 'tags'> & { tags: readonly string[] }>

export const DEFAULT_WEIGHTS = { passing: 1, warning: 1 } as const

/** The services, checks and metadata of one node. */
export interface NodeServices {
  readonly services: readonly Service[]
  readonly checks: readonly Check[]
  /** The metadata of the node, from `cluster.node_meta`. */
  readonly meta?: Readonly<Record<string, string>> | undefined
}

/** How the status of a check is determined. */
export type Probe =
  | {
      readonly type: 'http'
      readonly url: string
      readonly method: string
      readonly headers: Readonly<Record<string, readonly string[]>>
      readonly body: string
      /** Whether to accept any TLS certificate without verifying it. */
      readonly skipVerify: boolean
      /** The name for which the TLS certificate must be valid. The default is the host of `url`. */
      readonly serverName?: string
      readonly disableRedirects?: boolean
      readonly intervalMs: number
      readonly timeoutMs: number
    }
  | {
      readonly type: 'tcp'
      readonly host: string
      readonly port: number
      readonly intervalMs: number
      readonly timeoutMs: number
    }
  /** The service reports its own status. The check becomes critical if no report arrives within `ttlMs`. */
  | { readonly type: 'ttl'; readonly ttlMs: number }
  /** The check stays critical until an operator removes it. */
  | { readonly type: 'maintenance' }

export interface CheckDefinition extends Omit<Check, 'status' | 'output'> {
  readonly probe: Probe
  /** The status of the check until its first result arrives. */
  readonly initialStatus: CheckStatus
  /** The service is deregistered once this check has been critical for this long. With 0, that never happens. */
  readonly deregisterAfterMs: number
  /**
   * The number of consecutive successes after which the check becomes `passing`, and of consecutive failures after
   * which it becomes `warning` or `critical`. If missing, a single result changes the status.
   */
  readonly thresholds?: Readonly<Record<CheckStatus, number>>
  /** Maximum length of the check's output, in characters. */
  readonly outputMaxSize?: number
}

export interface ServiceDefinition {
  readonly service: Service
  readonly checks: readonly CheckDefinition[]
}

/** The services and checks that are defined on one node. */
export interface Definitions {
  readonly services: readonly ServiceDefinition[]
  /** The standalone checks, which were not defined inside a service. */
  readonly checks: readonly CheckDefinition[]
}
