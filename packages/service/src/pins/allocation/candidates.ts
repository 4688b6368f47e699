/**
 * Collects the members' metrics, and allocates pins with `allocate.ts`. Used by `agent/server/parts.ts`.
 *
 * Members report their disks only every few seconds, at different moments, and every server allocates. Ranking by the
 * reports alone would therefore send all pins of a burst to the same peers. Three rules prevent that:
 *
 * - Space is reserved for each copy that a member has been given since its last report. The copies are counted as they
 *   enter the pinset, so each server also sees what the other servers have allocated.
 * - The size of a new pin is unknown, so the same estimate applies to all members. If each member's own average
 *   applied, a member that happens to hold small pins would get many times as many new pins as the others.
 * - Members whose space differs by less than the reports can resolve count as equal, and take turns. The peer that
 *   receives an upload may be a few turns ahead, because an upload is cheaper if its receiver is a holder.
 */

import { isPrivate, type PeerIdString, type Pin } from '@quorate/client/api'
import { MAX_BLOCK_BYTES } from '@quorate/ipfs/dag'
import type { Metric, PeerMonitor, PinsetChange } from '@quorate/ports'
import type { Rights } from '../../cluster/access/trust.ts'
import { type AllocationInput, allocate } from './allocate.ts'
import { type Candidate, zoneOf } from './balanced-order.ts'
import { DiskAccount } from './disk-account.ts'

/** Metrics whose weight is in bytes and decreases when a peer stores another copy. */
const SPACE_METRICS: ReadonlySet<string> = new Set(['freespace', 'reposize'])
/**
 * How long the collected metrics are cached. With many members, reading their metrics takes much longer than choosing
 * among them.
 */
const COLLECT_INTERVAL_MS = 100
/** Members count as equal if their space differs by less than this fraction: 50 MB, if 10 GB are free. */
const TOLERANCE = 0.005
/** The tolerance grows to at most this fraction while other programs change the free space of the disks. */
const MAX_TOLERANCE = 0.05
/** The least tolerance for `reposize`, which starts at zero. */
const MIN_REPOSIZE_TOLERANCE_BYTES = 5_000_000
/** The receiver of uploads may be ahead of its equals by this fraction of its copies, up to `MAX_LEAD` copies. */
const LEAD = 0.1
const MAX_LEAD = 32
/** All counts of copies are halved when one reaches this number, so that old differences stop deciding the turns. */
const MAX_COPIES = 4096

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
  /** Returns the members that get no private content. @default none */
  readonly barred?: () => AllocationInput['barred']
  /** Returns the time of a monotonic clock, in milliseconds. @default performance.now */
  readonly now?: () => number
}

export interface AllocationRequest extends Pick<AllocationInput, 'userAllocations' | 'excluded' | 'wantedMin'> {
  readonly pin: Pin
  /** The current pin of the same CID, or undefined if the pin is new. */
  readonly existing: Pin | undefined
  /** For an upload, the peer that receives it. This peer is preferred among equally good peers. */
  readonly receiver?: PeerIdString | undefined
}

/** A candidate whose turn, and whose weights in the metrics of disk space, are set again before each allocation. */
interface Member extends Candidate {
  readonly metrics: (Metric | undefined)[]
  turn: number
  /** The metrics as the member has reported them. */
  readonly reported: readonly (Metric | undefined)[]
  readonly account: DiskAccount
}

interface Collected {
  readonly atMs: number
  readonly members: readonly PeerIdString[]
  readonly connected: ReadonlySet<PeerIdString>
  readonly candidates: readonly Member[]
  /** The estimated size of a new copy. */
  readonly copyBytes: number
  /** The largest `DiskAccount.driftBytes`. */
  readonly driftBytes: number
}

export class Candidates {
  readonly #parts: CandidatesComponents
  readonly #allocateBy: readonly string[]
  readonly #now: () => number
  readonly #accounts = new Map<PeerIdString, DiskAccount>()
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
  allocate(request: AllocationRequest): readonly PeerIdString[] {
    const { pin, existing, userAllocations, excluded, wantedMin, receiver } = request
    const current = existing?.allocations ?? []
    const { replicationFactorMin, replicationFactorMax } = pin
    const holders = allocate({
      replicationFactorMin,
      replicationFactorMax,
      allocateBy: this.#allocateBy,
      candidates: this.#weighed(receiver),
      current,
      userAllocations,
      excluded,
      barred: isPrivate(pin) ? this.#parts.barred?.() : undefined,
      wantedMin
    })
    // Named peers are counted only when the pin is committed. An upload names the peers that its plan has already
    // chosen, and they must not be counted twice.
    for (const peer of holders)
      if (!current.includes(peer) && !userAllocations.includes(peer)) this.#accounts.get(peer)?.choose()
    if (receiver !== undefined && !holders.includes(receiver)) this.#accounts.get(receiver)?.passOn()
    return holders
  }

  /** Counts the new copies in a change of the pinset. Call it for every change. */
  onChange(change: PinsetChange): void {
    if (change.type !== 'pin') return
    for (const peer of change.pin.allocations) {
      if (change.before?.allocations.includes(peer) === true) continue
      // A pin can name any peer, but only members have metrics.
      if (this.#parts.monitor.lastOf('copysize', peer) === undefined) continue
      const account = this.#accountOf(peer)
      account.commit()
      if (account.copies >= MAX_COPIES) for (const each of this.#accounts.values()) each.copies /= 2
    }
  }

  /** Returns the candidates with their current turns and weights. */
  #weighed(receiver: PeerIdString | undefined): readonly Candidate[] {
    const collected = this.#current()
    for (const member of collected.candidates) {
      const { turn } = member.account
      // Half a turn lets the receiver win a tie.
      member.turn = member.peer === receiver ? turn - Math.min(MAX_LEAD, 0.5 + LEAD * turn) : turn
    }
    for (const [position, name] of this.#allocateBy.entries())
      if (SPACE_METRICS.has(name)) levelSpace(collected, name, position)
    return collected.candidates
  }

  #current(): Collected {
    const members = this.#parts.members()
    const connected = this.#parts.connected()
    const atMs = this.#now()
    const known = this.#collected
    const isRecent =
      known?.members === members && known.connected === connected && atMs - known.atMs < COLLECT_INTERVAL_MS
    // A request is not refused for a disk that has just reported room.
    if (isRecent && known.candidates.every(({ peer, isFull }) => !isFull || this.#isFull(peer))) return known
    if (known?.members !== members) {
      const remaining = new Set(members)
      for (const peer of this.#accounts.keys()) if (!remaining.has(peer)) this.#accounts.delete(peer)
    }
    const candidates = members.map((peer) => this.#candidate(peer))
    // Storing members could lie, so their reports have no effect on the weights of other members.
    const trusted = candidates.filter(({ storing, isComplete }) => storing === undefined && isComplete)
    const driftBytes = Math.max(0, ...trusted.map(({ account }) => account.driftBytes))
    this.#collected = { atMs, members, connected, candidates, driftBytes, copyBytes: this.#copyBytes(trusted) }
    return this.#collected
  }

  /**
   * Estimates the size of a new copy. The copies that have just arrived are the best guide. The smallest of their
   * averages is used, because uploads that a member has received for other holders inflate its figure. If few copies
   * have arrived, the estimate is the median of the averages that the members report for all their copies.
   */
  #copyBytes(members: readonly Member[]): number {
    const recent = members.flatMap(({ account }) => account.recentCopyBytes ?? [])
    if (recent.length > 0) return Math.min(...recent)
    const sizes = members
      .map(({ peer }) => Number(this.#parts.monitor.lastOf('copysize', peer)?.value))
      .filter(Number.isFinite)
      .sort((a, b) => a - b)
    return sizes[(sizes.length - 1) >> 1] ?? 0
  }

  /** Returns the account of a member, after bringing it up to date with the member's last report. */
  #accountOf(peer: PeerIdString): DiskAccount {
    const account = this.#accounts.getOrInsertComputed(peer, () => new DiskAccount())
    // A new report ends the reservations, so the weights of the previous report must not be used any longer.
    if (account.update(this.#parts.monitor, peer)) this.#collected = undefined
    return account
  }

  #candidate(peer: PeerIdString): Member {
    const { monitor } = this.#parts
    const isFull = this.#isFull(peer)
    const metrics = this.#allocateBy.map((name) =>
      name === 'freespace' && isFull ? undefined : monitor.current(name, peer)
    )
    const rights = this.#parts.rightsOf?.(peer)
    return {
      peer,
      storing: rights === 'full' ? undefined : rights,
      metrics,
      reported: [...metrics],
      account: this.#accountOf(peer),
      turn: 0,
      zone: zoneOf(metrics),
      isComplete: !metrics.includes(undefined),
      isFull,
      isHeard: monitor.current('ping', peer) !== undefined,
      isAlive: this.#parts.isAlive(peer)
    }
  }

  /**
   * A disk counts as full if a block of the maximum size would not fit. A test for zero free space would rarely
   * succeed, because the embedded IPFS node rejects any block that would exceed its storage limit, which leaves a small
   * remainder.
   */
  #isFull(peer: PeerIdString): boolean {
    return Number(this.#parts.monitor.current('freespace', peer)?.value) < MAX_BLOCK_BYTES
  }
}

/**
 * Sets the weights of one metric of disk space. It subtracts the reserved space, and then goes through the members from
 * best to worst. A member that is within the tolerance of a better member gets the same weight, so that their turns
 * decide between them.
 */
function levelSpace({ candidates, copyBytes, driftBytes }: Collected, name: string, position: number): void {
  const weighed: { readonly member: Member; readonly metric: Metric; readonly weight: number }[] = []
  for (const member of candidates) {
    const metric = member.reported[position]
    if (metric !== undefined && Number.isFinite(metric.weight))
      weighed.push({ member, metric, weight: metric.weight - member.account.reservedBytes(copyBytes) })
  }
  const levels: { readonly weight: number; readonly least: number }[] = []
  for (const { member, metric, weight } of weighed.sort((a, b) => b.weight - a.weight)) {
    // Without its garbage, a peer that receives all uploads would look like the fullest, and would never get a copy.
    const reach = weight + member.account.garbageBytes
    let at = levels.length
    while (at > 0 && reach >= levels[at - 1]!.least) at--
    if (at === levels.length) levels.push({ weight, least: weight - toleranceOf(name, Math.abs(weight), driftBytes) })
    // Whole numbers keep the sums of two groups of equal peers exactly equal.
    member.metrics[position] = { ...metric, weight: Math.round(levels[at]!.weight) }
  }
}

const toleranceOf = (name: string, bytes: number, driftBytes: number): number =>
  name === 'reposize'
    ? Math.max(TOLERANCE * bytes, MIN_REPOSIZE_TOLERANCE_BYTES)
    : Math.min(TOLERANCE * bytes + driftBytes, MAX_TOLERANCE * bytes)
