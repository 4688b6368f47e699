/**
 * Allocates pins to the members (`allocate.ts`), and counts the copies that each has got since it measured its disk. Otherwise, all pins of a burst
 * would go to the peer that had the most free space before the burst. Used by `agent/server/parts.ts`.
 */

import type { PeerIdString, Pin } from '@quorate/client/api'
import { MAX_BLOCK_BYTES } from '@quorate/ipfs/dag'
import type { Metric, PeerMonitor } from '@quorate/ports'
import type { Rights } from '../../cluster/access/trust.ts'
import { type AllocationInput, allocate } from './allocate.ts'
import { type Candidate, zoneOf } from './balanced-order.ts'

/** Metrics in bytes that fall when a peer gets another copy. */
const SPACE_METRICS: ReadonlySet<string> = new Set(['freespace', 'reposize'])
/** With many members, reading their metrics takes far longer than the choice. So this is done at most so often. */
const COLLECT_INTERVAL_MS = 100

interface Reserved {
  /** Arrival of the `copysize` metric after which the copies were allocated. */
  readonly receivedAtMs: number
  readonly bytes: number
}

export interface CandidatesComponents {
  readonly monitor: Pick<PeerMonitor, 'current' | 'lastOf'>
  /** The members that get pins. The same array until one comes or goes. */
  readonly members: () => readonly PeerIdString[]
  /** The same set until a peer comes or goes. Then the members are looked at again. */
  readonly connected: () => ReadonlySet<PeerIdString>
  /** Whether a peer answers now. */
  readonly isAlive: (peer: PeerIdString) => boolean
  /** @default all have full rights */
  readonly rightsOf?: (peer: PeerIdString) => Rights | undefined
  /** Milliseconds of a monotonic clock. @default performance.now */
  readonly now?: () => number
}

export interface AllocationRequest extends Pick<AllocationInput, 'userAllocations' | 'excluded' | 'wantedMin'> {
  readonly pin: Pin
  /** The stored pin; undefined if the pin is new. */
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

  /** @param allocateBy - the metrics that count, the most important first */
  constructor(components: CandidatesComponents, allocateBy: readonly string[]) {
    this.#parts = components
    this.#allocateBy = allocateBy
    this.#now = components.now ?? performance.now.bind(performance)
  }

  /** Returns the peers for a pin, and reserves the space of its new copies. @throws {NotEnoughAllocationsError} */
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

  /** A valid metric, without the space that is reserved. A full disk counts as if it had none. */
  #metric(name: string, peer: PeerIdString): Metric | undefined {
    if (name === 'freespace' && this.#isFull(peer)) return undefined
    const metric = this.#parts.monitor.current(name, peer)
    const bytes = metric !== undefined && SPACE_METRICS.has(name) ? this.#reservedBytes(peer) : 0
    return metric === undefined || bytes === 0 ? metric : { ...metric, weight: metric.weight - bytes }
  }

  /** The embedded IPFS node refuses a block that exceeds its limit, so some space always stays free. */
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

  /** The metrics of a disk arrive together, and include the copies that were allocated before. */
  #reservedBytes(peer: PeerIdString): number {
    const reserved = this.#reserved.get(peer)
    return reserved?.receivedAtMs === this.#parts.monitor.lastOf('copysize', peer)?.receivedAtMs
      ? (reserved?.bytes ?? 0)
      : 0
  }
}
