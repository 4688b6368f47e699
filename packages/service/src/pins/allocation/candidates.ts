/**
 * Collects the members' metrics, and allocates pins with `allocate.ts`. Used by `agent/server/parts.ts`.
 *
 * It reserves disk space for each copy that a member is given, until the member next reports its disk usage. Otherwise
 * all pins of a burst would be allocated to the peer that had the most free space before the burst.
 */

import type { PeerIdString, Pin } from '@quorate/client/api'
import { MAX_BLOCK_BYTES } from '@quorate/ipfs/dag'
import type { Metric, PeerMonitor } from '@quorate/ports'
import type { Rights } from '../../cluster/access/trust.ts'
import { type AllocationInput, allocate } from './allocate.ts'
import { type Candidate, zoneOf } from './balanced-order.ts'

/** Metrics whose weight is in bytes and decreases when a peer stores another copy. */
const SPACE_METRICS: ReadonlySet<string> = new Set(['freespace', 'reposize'])
/**
 * How long the collected metrics are cached. With many members, reading their metrics takes much longer than choosing
 * among them.
 */
const COLLECT_INTERVAL_MS = 100

interface Reserved {
  /**
   * When the peer last reported its disk metrics, which include `copysize`, the average size of a copy. The reserved
   * `bytes` are for the copies that were allocated to the peer after that report.
   */
  readonly receivedAtMs: number
  readonly bytes: number
}

export interface CandidatesComponents {
  readonly monitor: Pick<PeerMonitor, 'current' | 'lastOf'>
  /** Returns the members that can be given pins. It must return the same array object until these members change. */
  readonly members: () => readonly PeerIdString[]
  /**
   * Returns the connected peers. It must return the same set object until a peer connects or disconnects, because a new
   * object invalidates the cached metrics.
   */
  readonly connected: () => ReadonlySet<PeerIdString>
  /** Whether a peer is currently reachable. */
  readonly isAlive: (peer: PeerIdString) => boolean
  /**
   * Returns whether a peer is a full member or a storing member.
   *
   * @default all members have full rights
   */
  readonly rightsOf?: (peer: PeerIdString) => Rights | undefined
  /** Returns the time of a monotonic clock, in milliseconds. @default performance.now */
  readonly now?: () => number
}

export interface AllocationRequest extends Pick<AllocationInput, 'userAllocations' | 'excluded' | 'wantedMin'> {
  readonly pin: Pin
  /** The current pin of the same CID, or undefined if the pin is new. */
  readonly existing: Pin | undefined
}

interface Collected {
  readonly atMs: number
  readonly members: readonly PeerIdString[]
  readonly connected: ReadonlySet<PeerIdString>
  readonly candidates: Candidate[]
}

export class Candidates {
  readonly #parts: CandidatesComponents
  readonly #allocateBy: readonly string[]
  readonly #now: () => number
  readonly #reserved = new Map<PeerIdString, Reserved>()
  #collected: Collected | undefined

  /** @param allocateBy - names of the metrics by which peers are ranked, most important first */
  constructor(components: CandidatesComponents, allocateBy: readonly string[]) {
    this.#parts = components
    this.#allocateBy = allocateBy
    this.#now = components.now ?? performance.now.bind(performance)
  }

  /**
   * Chooses the holders of a pin, and reserves disk space for its new copies.
   *
   * @throws {NotEnoughAllocationsError} if too few peers are available
   */
  allocate({ pin, existing, userAllocations, excluded, wantedMin }: AllocationRequest): readonly PeerIdString[] {
    const current = existing?.allocations ?? []
    const { replicationFactorMin, replicationFactorMax } = pin
    const holders = allocate({
      replicationFactorMin,
      replicationFactorMax,
      allocateBy: this.#allocateBy,
      candidates: this.#current(),
      current,
      userAllocations,
      excluded,
      wantedMin
    })
    for (const peer of holders) if (!current.includes(peer)) this.#reserve(peer)
    return holders
  }

  #current(): readonly Candidate[] {
    const members = this.#parts.members()
    const connected = this.#parts.connected()
    const atMs = this.#now()
    const known = this.#collected
    if (known?.members === members && known.connected === connected && atMs - known.atMs < COLLECT_INTERVAL_MS)
      return known.candidates
    const candidates = members.map((peer) => this.#candidate(peer))
    this.#collected = { atMs, members, connected, candidates }
    return candidates
  }

  #candidate(peer: PeerIdString): Candidate {
    const metrics = this.#allocateBy.map((name) => this.#metric(name, peer))
    const rights = this.#parts.rightsOf?.(peer)
    return {
      peer,
      storing: rights === 'full' ? undefined : rights,
      metrics,
      zone: zoneOf(metrics),
      isComplete: !metrics.includes(undefined),
      isFull: this.#isFull(peer),
      isHeard: this.#parts.monitor.current('ping', peer) !== undefined,
      isAlive: this.#parts.isAlive(peer)
    }
  }

  /**
   * Returns a peer's current metric. For a metric of disk space, the weight is reduced by the space reserved for copies
   * that were allocated since the peer's last report. Returns undefined for the `freespace` metric of a peer whose disk
   * is full.
   */
  #metric(name: string, peer: PeerIdString): Metric | undefined {
    if (name === 'freespace' && this.#isFull(peer)) return undefined
    const metric = this.#parts.monitor.current(name, peer)
    const bytes = metric !== undefined && SPACE_METRICS.has(name) ? this.#reservedBytes(peer) : 0
    return metric === undefined || bytes === 0 ? metric : { ...metric, weight: metric.weight - bytes }
  }

  /**
   * A disk counts as full if a block of the maximum size would not fit. A test for zero free space would rarely
   * succeed, because the embedded IPFS node rejects any block that would exceed its storage limit, which leaves a small
   * remainder.
   */
  #isFull(peer: PeerIdString): boolean {
    return Number(this.#parts.monitor.current('freespace', peer)?.value) < MAX_BLOCK_BYTES
  }

  #reserve(peer: PeerIdString): void {
    const measured = this.#parts.monitor.lastOf('copysize', peer)
    if (measured === undefined) return
    const bytes = this.#reservedBytes(peer) + Number(measured.value)
    this.#reserved.set(peer, { receivedAtMs: measured.receivedAtMs, bytes })
    const { candidates } = this.#collected!
    const position = candidates.findIndex((candidate) => candidate.peer === peer)
    if (position >= 0) candidates[position] = this.#candidate(peer)
  }

  /**
   * Returns the disk space reserved for copies that were allocated to a peer since it last reported its disk metrics.
   * The next report already accounts for those copies, so it resets the reservation to 0. All disk metrics arrive
   * together, so a new `copysize` metric shows that there was a new report.
   */
  #reservedBytes(peer: PeerIdString): number {
    const reserved = this.#reserved.get(peer)
    return reserved?.receivedAtMs === this.#parts.monitor.lastOf('copysize', peer)?.receivedAtMs
      ? (reserved?.bytes ?? 0)
      : 0
  }
}
