/** The metrics of the peers, and the health that follows from them. */

import type { AbortOptions } from '@quorate/base'
import type { Alert, BandwidthByProtocol, ConnectGraph, NodeCheck, PeerIdString, PeerMetric } from '@quorate/client/api'

/** A value that a peer reports about itself. Other peers use it until it expires, by their own clock from its arrival. */
export interface Metric {
  readonly name: string
  readonly peer: PeerIdString
  readonly value: string
  readonly weight: number
  readonly partitionable: boolean
  readonly valid: boolean
  readonly receivedAtMs: number
  readonly expireAtMs: number
}

/** Measures a value of this peer (`monitor/informers/`). */
export interface Informer {
  readonly name: string
  readonly ttlMs: number
  measure(options?: AbortOptions): Promise<readonly Omit<Metric, 'peer' | 'receivedAtMs' | 'expireAtMs'>[]>
}

/** The latest metric of each peer and name (`monitor/`). */
export interface PeerMonitor {
  /** Unexpired and valid, of members only, sorted by peer. */
  latest(name: string): readonly Metric[]
  names(): readonly string[]
  /** The metric of one peer, if it is valid and has not expired. */
  current(name: string, peer: PeerIdString): Metric | undefined
  /** The metric of one peer, if it has not expired. It may be invalid. */
  unexpired(name: string, peer: PeerIdString): Metric | undefined
  /** The last known value of a peer, expired or not. */
  lastOf(name: string, peer: PeerIdString): Metric | undefined
}

/** What the members say about themselves, and what follows from it. */
export interface HealthReport {
  /** What needs attention now, the newest first. */
  readonly alerts: readonly Alert[]
  /** The names of all metrics. */
  readonly names: readonly string[]
  /** The latest value of each member. */
  readonly metrics: readonly PeerMetric[]
}

/** The health of the cluster as this peer sees it (`cluster/monitor/health.ts`). */
export interface ClusterHealth {
  /** @param metric - its values are in the report */
  report(metric: string | undefined, options?: AbortOptions): Promise<HealthReport>
  /** Traffic of this peer in the cluster network. */
  bandwidth(): BandwidthByProtocol
  graph(options?: AbortOptions): Promise<ConnectGraph>
  /** Which ports of the others each node reaches, and its stalled pins. @param options - `local`: ask no other node */
  checks?: ((options: { readonly local: boolean }, call?: AbortOptions) => Promise<readonly NodeCheck[]>) | undefined
}
