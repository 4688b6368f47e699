/** Services and checks, as nodes publish them, and as the catalog shows them. */

export const checkStatuses = ['passing', 'warning', 'critical'] as const
export type CheckStatus = (typeof checkStatuses)[number]

/** Peers of releases up to 0.2.0 ignore all services of a node that publishes a longer text in a key that they know. */
export const MAX_PUBLISHED_TEXT = 1024

export interface Check {
  /** Unique on its node. */
  readonly id: string
  readonly name: string
  readonly status: CheckStatus
  readonly notes: string
  /** What the last run of the check said. */
  readonly output: string
  /** Empty for a check of the node, which concerns all its services. */
  readonly serviceId: string
}

export interface Service {
  /** Unique on its node. */
  readonly id: string
  readonly name: string
  readonly tags: readonly string[]
  readonly meta: Readonly<Record<string, string>>
  /** An IP address or a DNS name. Empty: that of the node. */
  readonly address: string
  readonly port: number
  /** Of its `SRV` records, by its status. Missing: `DEFAULT_WEIGHTS`. */
  readonly weights?: { readonly passing: number; readonly warning: number } | undefined
  /** Further addresses, by names such as `lan` and `wan`. */
  readonly taggedAddresses?: Readonly<Record<string, { readonly address: string; readonly port: number }>> | undefined
  /** Only shown, because no other node can change the tags of a service. */
  readonly enableTagOverride?: boolean | undefined
}

export const DEFAULT_WEIGHTS = { passing: 1, warning: 1 } as const

/** What runs on one node. */
export interface NodeServices {
  readonly services: readonly Service[]
  readonly checks: readonly Check[]
  /** Of the node: `cluster.node_meta`. */
  readonly meta?: Readonly<Record<string, string>> | undefined
}

/** How the status of a check is found. */
export type Probe =
  | {
      readonly type: 'http'
      readonly url: string
      readonly method: string
      readonly headers: Readonly<Record<string, readonly string[]>>
      readonly body: string
      /** Accept any certificate. */
      readonly skipVerify: boolean
      /** The name that the certificate must have, if not the host of `url`. */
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
  /** The service itself reports its status, at least once in this time. */
  | { readonly type: 'ttl'; readonly ttlMs: number }
  /** Critical until an operator removes the check. */
  | { readonly type: 'maintenance' }

export interface CheckDefinition extends Omit<Check, 'status' | 'output'> {
  readonly probe: Probe
  /** Until the first run. */
  readonly initialStatus: CheckStatus
  /** The service is removed after it was critical for this time; 0: never. */
  readonly deregisterAfterMs: number
  /** How many runs in a row must succeed (`passing`) or fail (the others) before the check gets this status. Missing: one. */
  readonly thresholds?: Readonly<Record<CheckStatus, number>>
  /** In characters. */
  readonly outputMaxSize?: number
}

export interface ServiceDefinition {
  readonly service: Service
  readonly checks: readonly CheckDefinition[]
}

/** The definitions of one node. */
export interface Definitions {
  readonly services: readonly ServiceDefinition[]
  /** Checks that were not defined together with a service. */
  readonly checks: readonly CheckDefinition[]
}
