/**
 * The background worker `repair`. On the leader, it maintains the number of copies by moving pins away from lost peers.
 *
 * A peer is *lost* if it is no longer a member, is being drained, is a client that has stopped holding pins, or has
 * been down for the grace period. Its pins are allocated to other peers, if enough are available. Each move is a
 * conditional command in the log (`reallocate`). It therefore cannot overwrite a concurrent change by a caller, or
 * bring back a pin that was removed in the meantime.
 *
 * A private pin is also moved away from members that may not have it.
 *
 * The previous holder keeps its copy until the new copies are confirmed (`copies-confirmed.ts`).
 */

import { errorMessage, type Logger, LoopWorker, untilBeat, Wakeup } from '@quorate/base'
import { type CidString, isPrivate, type PeerIdString, type Pin } from '@quorate/client/api'
import type { Members, PinsetChange, PinsetListener, PinsetReader } from '@quorate/ports'
import type { Raft } from '@quorate/raft'
import type { RaftConsensus } from '../../cluster/consensus/raft-consensus.ts'
import { barredIn } from '../holders.ts'
import { isEverywhere } from '../requests/pin-request.ts'

/** How often the leader checks for lost peers. It also checks at once when a server is added or removed. */
const CHECK_INTERVAL_MS = 1_000
/** Delay before retrying the pins for which too few peers were available. */
const RETRY_INTERVAL_MS = 60_000
/** The first retry after a change of the members comes sooner, because a new member has not sent its metrics yet. */
const FIRST_RETRY_MS = 5_000
/**
 * Maximum number of pins with too few copies that are remembered for a retry. If there are more, all pins are checked
 * as soon as a retry has helped, and otherwise every `FULL_RETRY_INTERVAL_MS`.
 */
const MAX_INCOMPLETE_PINS = 10_000
const FULL_RETRY_INTERVAL_MS = 3_600_000
/** Moves are committed in groups of this size, one group at a time. Another write thus waits for one group at most. */
const GROUP_PINS = 256
/** Maximum number of changed pins that are remembered for the next check. If there are more, all pins are checked. */
const MAX_CHANGED_PINS = 10_000

export interface RepairComponents {
  readonly members: Members
  readonly pinset: PinsetReader
  /**
   * Calls the listener for every change of the pinset.
   *
   * @returns a function that stops the notifications
   */
  readonly follow: (listener: PinsetListener) => () => void
  /** Reports the changes of the set of servers. @default they are noticed at the next regular check */
  readonly raft?: Pick<Raft<unknown>, 'on'>
  readonly isLeader: () => boolean
  /** Whether a peer is currently reachable. Always true for this peer. */
  readonly isAlive: (peer: PeerIdString) => boolean
  /**
   * Chooses the new holders of a pin without the `lost` peers. Returns fewer than the pin requires if there are not
   * enough.
   */
  readonly choose: (pin: Pin, lost: ReadonlySet<PeerIdString>) => readonly PeerIdString[]
  /**
   * Changes the allocations of a pin to `to`, provided that they are still `from`.
   *
   * @returns whether the pin was moved
   */
  readonly reallocate: RaftConsensus['reallocate']
  /**
   * Returns the reason why repair is paused, or undefined if it is not.
   *
   * @default repair is never paused
   */
  readonly pausedFor?: () => string | undefined
  readonly logger: Logger
  /** Returns the time of a monotonic clock, in milliseconds. @default performance.now */
  readonly now?: () => number
}

/**
 * Computes the new allocations of a pin that has lost holders or has too few.
 *
 * @param chosen - the reachable peers that were chosen to hold the pin, best first
 * @returns the new allocations, or undefined if they do not change
 */
export function planMove(
  pin: Pin,
  chosen: readonly PeerIdString[],
  lost: ReadonlySet<PeerIdString>,
  members: ReadonlySet<PeerIdString>
): readonly PeerIdString[] | undefined {
  // A lost peer without a replacement stays allocated, because it may return with its copy.
  const waitedFor = pin.allocations.filter((peer) => members.has(peer) && lost.has(peer) && !chosen.includes(peer))
  const next = [...chosen, ...waitedFor].slice(0, Math.max(pin.replicationFactorMax, chosen.length))
  const unchanged = next.length === pin.allocations.length && next.every((peer) => pin.allocations.includes(peer))
  return unchanged || next.length === 0 ? undefined : next
}

/**
 * True if a pin should be allocated to specific peers but has no allocations yet. `state import` creates such pins when
 * its options set a replication factor for pins that all peers used to hold. The root of sharded content is exempt,
 * because it never has holders.
 */
const lacksAllocations = (pin: Pin): boolean =>
  pin.allocations.length === 0 && !isEverywhere(pin) && pin.type !== 'meta-pin'

export class Repair extends LoopWorker {
  readonly #parts: RepairComponents
  readonly #graceMs: number | undefined
  /** For each unreachable member, when it was first seen to be down. */
  readonly #downSince = new Map<PeerIdString, number>()
  /**
   * A fingerprint of the members and the lost peers at the last complete pass. When it changes, all pins are checked
   * again. Undefined if no pass has completed since this peer became the leader.
   */
  #settled: string | undefined
  #retryAtMs = Number.POSITIVE_INFINITY
  #fullRetryAtMs = 0
  /** The pins that have too few copies, and the number of such pins that did not fit into the set. */
  readonly #incomplete = new Set<CidString>()
  #unlistedCount = 0
  /** Those of `#incomplete` that have enough copies, but still some on members that may not have them. */
  readonly #misplaced = new Set<CidString>()
  /** The number of pins with too few copies at the end of the last pass. */
  #missingCount = 0
  #lostPeers: ReadonlySet<PeerIdString> = new Set()
  #members: ReadonlySet<PeerIdString> = new Set()
  /**
   * Pins that have changed since the last pass and may need a repair. For example, a server may have allocated a pin to
   * a peer without knowing that the peer is down, or `state import` may have added pins that are allocated to the peers
   * of another cluster. Undefined if all pins must be checked, for example because too many have changed.
   */
  #changed: Set<CidString> | undefined = new Set()

  /**
   * @param graceMs - how long a peer may be down before its pins are moved. If undefined, pins are never moved because
   *   a peer is down
   */
  constructor(components: RepairComponents, graceMs: number | undefined) {
    super('repair')
    this.#parts = components
    this.#graceMs = graceMs
  }

  /**
   * Returns the number of pins that had too few copies at the last check, or undefined if this peer is not the leader.
   */
  missingCopiesCount(): number | undefined {
    return this.#parts.isLeader() ? this.#missingCount : undefined
  }

  protected async run(signal: AbortSignal): Promise<void> {
    using listeners = new DisposableStack()
    listeners.defer(this.#parts.follow((change) => this.#onChange(change)))
    const wakeup = new Wakeup()
    listeners.defer(this.#parts.raft?.on('config', ({ committed }) => committed && wakeup.wake()) ?? (() => undefined))
    while (!signal.aborted) {
      await this.#check(signal)
      await wakeup.wait(untilBeat(CHECK_INTERVAL_MS), signal, { ref: false })
    }
  }

  #onChange(change: PinsetChange): void {
    if (change.type === 'restored') this.#changed = undefined
    if (change.type !== 'pin' || this.#changed === undefined) return
    const isGone = (peer: PeerIdString): boolean => this.#lostPeers.has(peer) || !this.#members.has(peer)
    const { allocations, replicationFactorMin } = change.pin
    // A restore commits a pin even if it finds fewer holders than the minimum.
    const hasTooFew = allocations.length > 0 && allocations.length < replicationFactorMin
    if (!allocations.some(isGone) && !lacksAllocations(change.pin) && !hasTooFew && !this.#isMisplaced(change.pin))
      return
    if (this.#changed.size < MAX_CHANGED_PINS) this.#changed.add(change.pin.cid)
    else this.#changed = undefined
  }

  async #check(signal: AbortSignal): Promise<void> {
    const { isLeader, members, pausedFor, logger } = this.#parts
    this.#lostPeers = this.#lost()
    this.#members = new Set(members.ids())
    const reason = pausedFor?.()
    if (!isLeader() || reason !== undefined) {
      this.#settled = undefined
      if (isLeader()) this.activity.wait('off', reason!)
      else this.activity.wait('standby', 'the leader does this')
      return
    }
    try {
      await this.#repair(this.#lostPeers, signal)
    } catch (error) {
      this.#settled = undefined
      this.activity.fail(error)
      if (!signal.aborted) logger.warn({ error: errorMessage(error) }, 'cannot move all pins of lost peers, will retry')
    }
  }

  /**
   * Checks all pins if the members or the lost peers have changed. Otherwise checks only the changed pins, and the
   * pins with too few copies if a retry is due.
   */
  async #repair(lost: ReadonlySet<PeerIdString>, signal: AbortSignal): Promise<void> {
    const { members, pinset, logger } = this.#parts
    const situation = `${members.ids().join()}|${[...lost].sort().join()}|${[...this.#uncounted()].join()}|${[...barredIn(members).keys()].join()}`
    const isNew = situation !== this.#settled
    const changed = this.#changed
    const isRetry = this.#now() >= this.#retryAtMs
    const isFullRetry = isRetry && this.#unlistedCount > 0 && this.#now() >= this.#fullRetryAtMs
    const all = isNew || isFullRetry || changed === undefined
    if (!all && !isRetry && changed.size === 0) return
    const listedBefore = this.#incomplete.size
    if (all) {
      this.#incomplete.clear()
      this.#misplaced.clear()
      this.#unlistedCount = 0
      this.#fullRetryAtMs = this.#now() + FULL_RETRY_INTERVAL_MS
    } else {
      if (isRetry) for (const cid of this.#incomplete) changed.add(cid)
      for (const cid of changed) if (this.#incomplete.delete(cid)) this.#misplaced.delete(cid)
    }
    this.#changed = new Set()
    this.activity.begin('pins checked', all ? pinset.count() : changed.size)
    const { moved, incomplete } = await this.#pass(lost, all ? pinset.list({ signal }) : this.#pinsOf(changed))
    if (moved > 0) logger.info({ moved, lost: [...lost] }, 'moved pins away from lost peers')
    if (incomplete > 0 && isNew)
      logger.warn(
        { pins: incomplete, lost: [...lost] },
        'some pins have too few copies: not enough peers are available'
      )
    const hasHelped = isRetry && !all && (moved > 0 || this.#incomplete.size < listedBefore)
    if (hasHelped && this.#unlistedCount > 0) this.#changed = undefined
    const missing = this.#incomplete.size - this.#misplaced.size + this.#unlistedCount
    if (all || isRetry) this.#retryAtMs = Number.POSITIVE_INFINITY
    const retryMs = isNew ? FIRST_RETRY_MS : RETRY_INTERVAL_MS
    if (missing + this.#misplaced.size > 0) this.#retryAtMs = Math.min(this.#retryAtMs, this.#now() + retryMs)
    this.#settled = situation
    this.#missingCount = missing
    if (missing === 0) this.activity.finish(`${moved} moved`)
    else this.activity.fail(`not enough peers are available. Pins with too few copies: ${missing}`)
  }

  #isMisplaced(pin: Pin, allocations = pin.allocations): boolean {
    const barred = barredIn(this.#parts.members)
    return barred.size > 0 && allocations.some((peer) => barred.has(peer)) && isPrivate(pin)
  }

  #now(): number {
    return (this.#parts.now ?? performance.now.bind(performance))()
  }

  #lost(): ReadonlySet<PeerIdString> {
    const { isAlive } = this.#parts
    const members = this.#parts.members.ids()
    const nowMs = this.#now()
    for (const peer of this.#downSince.keys())
      if (isAlive(peer) || !members.includes(peer)) this.#downSince.delete(peer)
    for (const peer of members) {
      if (!isAlive(peer) && !this.#downSince.has(peer)) this.#downSince.set(peer, nowMs)
    }
    const graceMs = this.#graceMs ?? Number.POSITIVE_INFINITY
    const down = [...this.#downSince].filter(([, sinceMs]) => nowMs - sinceMs >= graceMs).map(([peer]) => peer)
    const drained = this.#parts.members.list().filter(({ draining, holdsPins }) => draining || !holdsPins)
    return new Set([...down, ...drained.map(({ id }) => id)])
  }

  /** Returns the storing members whose copies do not count towards the minimum replication factor. */
  #uncounted(): ReadonlySet<PeerIdString> {
    return new Set(this.#parts.members.list().flatMap(({ id, storing }) => (storing === 'uncounted' ? [id] : [])))
  }

  async *#pinsOf(cids: ReadonlySet<CidString>): AsyncGenerator<Pin> {
    for (const cid of cids) {
      const pin = await this.#parts.pinset.get(cid)
      if (pin !== undefined) yield pin
    }
  }

  /**
   * Checks each of the pins once, and moves the pins that need it. Returns how many were moved, and how many still have
   * too few holders.
   */
  async #pass(
    lost: ReadonlySet<PeerIdString>,
    pins: AsyncIterable<Pin>
  ): Promise<{ moved: number; incomplete: number }> {
    const { members, choose, reallocate, isLeader } = this.#parts
    const { signal } = this.tasks
    const current = new Set(members.ids())
    const uncounted = this.#uncounted()
    const isTooFew = (peers: readonly PeerIdString[], pin: Pin): boolean =>
      peers.filter((peer) => !uncounted.has(peer)).length < pin.replicationFactorMin
    let moved = 0
    let incomplete = 0
    const group: { readonly pin: Pin; readonly to: readonly PeerIdString[] }[] = []
    const finishGroup = async (): Promise<void> => {
      const moves = group.splice(0).map(({ pin, to }) => reallocate(pin.cid, pin.allocations, to, { signal }))
      moved += (await Promise.all(moves)).filter(Boolean).length
    }
    for await (const pin of pins) {
      this.activity.advance()
      // A pin with no allocations is normally held by every peer, and needs no repair.
      const isUnallocated = lacksAllocations(pin)
      if (pin.allocations.length === 0 && !isUnallocated) continue
      const living = pin.allocations.filter((peer) => current.has(peer) && !lost.has(peer))
      const complete = living.length === pin.allocations.length && !isTooFew(living, pin)
      const mayMove = this.#graceMs !== undefined || isUnallocated || pin.allocations.some((peer) => lost.has(peer))
      if ((complete || !mayMove) && !this.#isMisplaced(pin)) continue
      const chosen = choose(pin, lost)
      if (isTooFew(chosen, pin)) {
        incomplete++
        if (this.#incomplete.size < MAX_INCOMPLETE_PINS) this.#incomplete.add(pin.cid)
        else this.#unlistedCount++
      } else if (this.#isMisplaced(pin, chosen) && this.#incomplete.size < MAX_INCOMPLETE_PINS) {
        this.#incomplete.add(pin.cid)
        this.#misplaced.add(pin.cid)
      }
      const to = planMove(pin, chosen, lost, current)
      if (to === undefined) continue
      group.push({ pin, to })
      if (group.length < GROUP_PINS) continue
      await finishGroup()
      if (!isLeader()) return { moved, incomplete }
    }
    await finishGroup()
    return { moved, incomplete }
  }
}
