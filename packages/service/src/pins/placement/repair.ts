/**
 * Maintains the number of copies: the leader moves pins away from lost peers.
 *
 * A peer is lost if it is no longer a member, is being drained, is a client that holds no pins any more, or has been down for the grace period. Its
 * pins are allocated to other peers, if there are enough. Each move is a conditional operation in the log (`reallocate`), so it cannot overwrite a
 * concurrent change by a caller or restore a pin that was removed meanwhile.
 *
 * The previous peer keeps its copy until the new copies are confirmed (`copies-confirmed.ts`).
 */

import { type AbortOptions, errorMessage, type Logger, LoopWorker, pause, pauseOrThrow } from '@quorate/base'
import type { CidString, PeerIdString, Pin } from '@quorate/client/api'
import type { Members, PinsetChange, PinsetListener, PinsetReader } from '@quorate/ports'
import { isEverywhere } from '../requests/pin-request.ts'

/** How often the leader checks for lost peers. */
const CHECK_INTERVAL_MS = 1_000
/** Delay before pins that had too few available peers are tried again. */
const RETRY_INTERVAL_MS = 60_000
/** Moves are committed in groups of this size with a pause after each, so that they do not delay other writes. */
const GROUP_PINS = 64
const GROUP_PAUSE_MS = 100
/** Limit of changed pins that wait for a check. Beyond it, all pins are checked. */
const MAX_CHANGED_PINS = 10_000

export interface RepairComponents {
  readonly members: Members
  readonly pinset: PinsetReader
  /** Calls the listener with every change of the pinset. @returns stops the calls */
  readonly follow: (listener: PinsetListener) => () => void
  readonly isLeader: () => boolean
  /** Whether a peer answers now. This one does. */
  readonly isAlive: (peer: PeerIdString) => boolean
  /** Chooses the new holders of a pin without the `lost` peers. Returns fewer than the pin requires if there are not enough. */
  readonly choose: (pin: Pin, lost: ReadonlySet<PeerIdString>) => readonly PeerIdString[]
  /** Moves a pin if its allocations are still `from`. @returns whether the pin was moved */
  readonly reallocate: (
    cid: CidString,
    from: readonly PeerIdString[],
    to: readonly PeerIdString[],
    options: AbortOptions
  ) => Promise<boolean>
  /** Why no pin may be moved at the moment. @default never */
  readonly pausedFor?: () => string | undefined
  readonly logger: Logger
  /** Milliseconds of a monotonic clock. @default performance.now */
  readonly now?: () => number
}

/**
 * Returns the new allocations of a pin.
 *
 * @param chosen - reachable peers, best first
 * @returns undefined if the allocations stay the same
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
 * Whether a pin has no allocations, although only some peers are to hold it. `state import` makes such pins if its options limit the copies of pins that
 * every peer held. No peer holds the root of sharded content.
 */
const lacksAllocations = (pin: Pin): boolean =>
  pin.allocations.length === 0 && !isEverywhere(pin) && pin.type !== 'meta-pin'

export class Repair extends LoopWorker {
  readonly #parts: RepairComponents
  readonly #graceMs: number | undefined
  /** The time since which each unreachable member has been down. */
  readonly #downSince = new Map<PeerIdString, number>()
  /** The members and lost peers of the last complete pass; undefined if there was none since this peer became the leader. */
  #settled: string | undefined
  #retryAtMs = Number.POSITIVE_INFINITY
  #incomplete = 0
  #lostPeers: ReadonlySet<PeerIdString> = new Set()
  #members: ReadonlySet<PeerIdString> = new Set()
  /**
   * Pins that were allocated to a lost peer after the last pass, for example by a peer that did not know yet that it is down, or to a peer that is
   * no member, as `state import` does with the pins of another cluster. Undefined if there are too many.
   */
  #changed: Set<CidString> | undefined = new Set()

  /** @param graceMs - how long a peer may be down before its pins are moved; undefined: for any time */
  constructor(components: RepairComponents, graceMs: number | undefined) {
    super('repair')
    this.#parts = components
    this.#graceMs = graceMs
  }

  /** The number of pins with too few copies at the last check; undefined if this peer is not the leader. */
  missingCopiesCount(): number | undefined {
    return this.#parts.isLeader() ? this.#incomplete : undefined
  }

  protected async run(signal: AbortSignal): Promise<void> {
    using listeners = new DisposableStack()
    listeners.defer(this.#parts.follow((change) => this.#onChange(change)))
    do await this.#check(signal)
    while (await pause(CHECK_INTERVAL_MS, signal, { ref: false }))
  }

  #onChange(change: PinsetChange): void {
    if (change.type === 'restored') this.#changed = undefined
    if (change.type !== 'pin' || this.#changed === undefined) return
    const isGone = (peer: PeerIdString): boolean => this.#lostPeers.has(peer) || !this.#members.has(peer)
    const { allocations, replicationFactorMin } = change.pin
    // A restore commits a pin with as many holders as it can get.
    const hasTooFew = allocations.length > 0 && allocations.length < replicationFactorMin
    if (!allocations.some(isGone) && !lacksAllocations(change.pin) && !hasTooFew) return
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

  /** Checks all pins if the situation is new or a retry is due, and otherwise only the changed ones. */
  async #repair(lost: ReadonlySet<PeerIdString>, signal: AbortSignal): Promise<void> {
    const { members, pinset, logger } = this.#parts
    const situation = `${members.ids().join()}|${[...lost].sort().join()}|${[...this.#uncounted()].join()}`
    const isNew = situation !== this.#settled
    const changed = this.#changed
    const all = isNew || this.#now() >= this.#retryAtMs || changed === undefined
    if (!all && changed.size === 0) return
    this.#changed = new Set()
    this.activity.begin('pins checked', all ? pinset.count() : changed.size)
    const { moved, incomplete } = await this.#pass(lost, all ? pinset.list({ signal }) : this.#pinsOf(changed))
    if (moved > 0) logger.info({ moved, lost: [...lost] }, 'moved pins away from lost peers')
    if (incomplete > 0 && isNew)
      logger.warn(
        { pins: incomplete, lost: [...lost] },
        'some pins have too few copies: not enough peers are available'
      )
    if (all) [this.#incomplete, this.#retryAtMs] = [0, Number.POSITIVE_INFINITY]
    this.#incomplete += incomplete
    if (incomplete > 0) this.#retryAtMs = this.#now() + RETRY_INTERVAL_MS
    this.#settled = situation
    if (this.#incomplete === 0) this.activity.finish(`${moved} moved`)
    else this.activity.fail(`not enough peers are available. Pins with too few copies: ${this.#incomplete}`)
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

  /** The members whose copies do not count towards the minimum. */
  #uncounted(): ReadonlySet<PeerIdString> {
    return new Set(this.#parts.members.list().flatMap(({ id, storing }) => (storing === 'uncounted' ? [id] : [])))
  }

  async *#pinsOf(cids: ReadonlySet<CidString>): AsyncGenerator<Pin> {
    for (const cid of cids) {
      const pin = await this.#parts.pinset.get(cid)
      if (pin !== undefined) yield pin
    }
  }

  /** Checks each of the pins once. */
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
    let group: Promise<boolean>[] = []
    const finishGroup = async (): Promise<void> => {
      moved += (await Promise.all(group)).filter(Boolean).length
      group = []
    }
    for await (const pin of pins) {
      this.activity.advance()
      // Without allocations, every peer holds the pin.
      const isUnallocated = lacksAllocations(pin)
      if (pin.allocations.length === 0 && !isUnallocated) continue
      const living = pin.allocations.filter((peer) => current.has(peer) && !lost.has(peer))
      const complete = living.length === pin.allocations.length && !isTooFew(living, pin)
      const mayMove = this.#graceMs !== undefined || isUnallocated || pin.allocations.some((peer) => lost.has(peer))
      if (complete || !mayMove) continue
      const chosen = choose(pin, lost)
      if (isTooFew(chosen, pin)) incomplete++
      const to = planMove(pin, chosen, lost, current)
      if (to === undefined) continue
      group.push(reallocate(pin.cid, pin.allocations, to, { signal }))
      if (group.length < GROUP_PINS) continue
      await finishGroup()
      await pauseOrThrow(GROUP_PAUSE_MS, signal, { ref: false })
      if (!isLeader()) return { moved, incomplete }
    }
    await finishGroup()
    return { moved, incomplete }
  }
}
