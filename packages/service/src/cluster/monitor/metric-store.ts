/**
 * Stores the latest value of each metric for each member. `exchange.ts` writes the metrics as they arrive. They are
 * read to allocate pins and to report the status of peers.
 *
 * A metric is attributed to the peer at the other end of the authenticated connection, and expires by the receiver's
 * clock. A forged sender or a wrong clock therefore cannot make a peer look alive or failed. In IPFS Cluster both are
 * possible, because its metrics name their sender and expire by the sender's clock.
 */

import type { PeerIdString } from '@quorate/client/api'
import type { Metric, PeerMonitor } from '@quorate/ports'
import { systemClock, type TrackerClock } from '../../node/clock.ts'

/**
 * Maximum number of metric names that are stored for one peer. This is well above what the daemon's informers send,
 * even with a metric for each tag.
 */
const MAX_NAMES_PER_PEER = 64
/** The longest time to live that a peer can request for a metric. */
const MAX_TTL_MS = 24 * 60 * 60 * 1000

export type MeasuredMetric = Pick<Metric, 'name' | 'value' | 'weight' | 'partitionable' | 'valid'>

export interface MetricStoreInit {
  /** All current members, including this peer. */
  readonly members: () => readonly PeerIdString[]
  /** @default the system clock */
  readonly clock?: Pick<TrackerClock, 'now' | 'elapsed'>
}

interface StoredMetric {
  readonly metric: Metric
  /** When the metric expires, on the monotonic clock. */
  readonly endMs: number
}

export class MetricStore implements PeerMonitor {
  readonly #members: () => readonly PeerIdString[]
  readonly #clock: Pick<TrackerClock, 'now' | 'elapsed'>
  /**
   * The metrics by peer and name. The entries of former members remain until the first metric of a new peer arrives.
   */
  readonly #metrics = new Map<PeerIdString, Map<string, StoredMetric>>()

  constructor(init: MetricStoreInit) {
    this.#members = init.members
    this.#clock = init.clock ?? systemClock
  }

  /**
   * Stores a metric that `peer` has sent over its authenticated connection. Metrics of non-members are dropped.
   *
   * @param ttlMs - time until the metric expires
   * @returns whether the metric was stored
   */
  put(peer: PeerIdString, metric: MeasuredMetric, ttlMs: number): boolean {
    const members = this.#members()
    if (!members.includes(peer)) return false
    if (!this.#metrics.has(peer)) this.#forgetStrangers(members)
    const ofPeer = this.#metrics.get(peer) ?? new Map<string, StoredMetric>()
    if (!ofPeer.has(metric.name) && ofPeer.size >= MAX_NAMES_PER_PEER) return false
    const receivedAtMs = this.#clock.now()
    const lifetimeMs = Number.isFinite(ttlMs) ? Math.min(Math.max(ttlMs, 0), MAX_TTL_MS) : 0
    const { name, value, weight, partitionable, valid } = metric
    const expireAtMs = receivedAtMs + lifetimeMs
    const stored = { name, value, weight, partitionable, valid, peer, receivedAtMs, expireAtMs }
    ofPeer.set(name, { metric: stored, endMs: this.#clock.elapsed() + lifetimeMs })
    this.#metrics.set(peer, ofPeer)
    return true
  }

  latest(name: string): readonly Metric[] {
    const found = this.#members().flatMap((peer) => this.current(name, peer) ?? [])
    return found.sort((a, b) => (a.peer < b.peer ? -1 : a.peer > b.peer ? 1 : 0))
  }

  current(name: string, peer: PeerIdString): Metric | undefined {
    const metric = this.unexpired(name, peer)
    return metric?.valid === true ? metric : undefined
  }

  unexpired(name: string, peer: PeerIdString): Metric | undefined {
    const stored = this.#metrics.get(peer)?.get(name)
    return stored !== undefined && stored.endMs > this.#clock.elapsed() ? stored.metric : undefined
  }

  names(): readonly string[] {
    const names = new Set<string>()
    for (const peer of this.#members()) for (const name of this.#metrics.get(peer)?.keys() ?? []) names.add(name)
    return [...names].sort()
  }

  lastOf(name: string, peer: PeerIdString): Metric | undefined {
    return this.#metrics.get(peer)?.get(name)?.metric
  }

  #forgetStrangers(members: readonly PeerIdString[]): void {
    for (const peer of this.#metrics.keys()) if (!members.includes(peer)) this.#metrics.delete(peer)
  }
}
