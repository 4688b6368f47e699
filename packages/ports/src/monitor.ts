/** Interfaces for the metrics that peers report, and for the cluster health that is derived from them. */

import type { AbortOptions } from '@quorate/base'
import type { Alert, BandwidthByProtocol, ConnectGraph, NodeCheck, PeerIdString, PeerMetric } from '@quorate/client/api'

/**
 * A value that a peer reports about itself. Other peers use the value until it expires. Each peer computes the expiry
 * with its own clock, from the time at which it received the value.
 */
export type Metric = PeerMetric

/** Measures metrics of this peer. The implementations are in `service/src/cluster/monitor/informers/`. */
export interface Informer {
  readonly name: string
  readonly ttlMs: number
  /** Returns when to measure again, if that should be sooner than after half of `ttlMs`. */
  intervalMs?(): number | undefined
  measure(options?: AbortOptions): Promise<readonly Omit<Metric, 'peer' | 'receivedAtMs' | 'expireAtMs'>[]>
}

/** Keeps the latest value of each metric for each peer. Implemented in `service/src/cluster/monitor/`. */
export interface PeerMonitor {
  /** Returns one metric for all members, sorted by peer. Expired and invalid values are left out. */
  latest(name: string): readonly Metric[]
  names(): readonly string[]
  /** Returns one peer's metric if it is valid and has not expired. */
  current(name: string, peer: PeerIdString): Metric | undefined
  /** Returns one peer's metric if it has not expired, even if it is marked as invalid. */
  unexpired(name: string, peer: PeerIdString): Metric | undefined
  /** Returns the last known value of one peer's metric, even if it has expired. */
  lastOf(name: string, peer: PeerIdString): Metric | undefined
}

/** The metrics that the members report, and the alerts that are derived from them. */
export interface HealthReport {
  /** The problems that currently need attention, newest first. */
  readonly alerts: readonly Alert[]
  /** The names of all metrics. */
  readonly names: readonly string[]
  /** Each member's latest value of the requested metric. */
  readonly metrics: readonly PeerMetric[]
}

/** Reports the health of the cluster as this peer sees it. Implemented in `service/src/cluster/monitor/health.ts`. */
export interface ClusterHealth {
  /**
   * Returns the current alerts and the names of the metrics.
   *
   * @param metric - the metric whose values to include in the report, if any
   */
  report(metric: string | undefined, options?: AbortOptions): Promise<HealthReport>
  /** Returns this peer's traffic on the cluster network, by protocol. */
  bandwidth(): BandwidthByProtocol
  graph(options?: AbortOptions): Promise<ConnectGraph>
  /**
   * Runs diagnostics on each node: which ports of the other nodes it can reach, and which of its pins are stalled.
   *
   * @param options - with `local`, only this node runs the checks
   */
  checks?: ((options: { readonly local: boolean }, call?: AbortOptions) => Promise<readonly NodeCheck[]>) | undefined
}
