/**
 * Replicates uploaded content. It chooses the peers that receive the blocks during the upload, and delays the response
 * until enough of them have the content on disk. Called by `add` in `content/operations.ts`.
 *
 * A *shortfall* is the report that tells the caller which copies are missing, and why.
 */

import { type AbortOptions, Backoff, invariant, type Logger, slicesOf } from '@quorate/base'
import {
  type AddOptions,
  type CidString,
  createApiError,
  type PeerIdString,
  type Pin,
  type PinOptions,
  type Shortfall
} from '@quorate/client/api'
import type { BlockCopies, IpfsBlock } from '@quorate/ipfs'
import type { KeptLookUp, Mend, Pins, PinTracker } from '@quorate/ports'
import { nameOfPeer } from '../../cluster/peer-names.ts'
import type { PeerRpc } from '../../cluster/rpc/peer-rpc.ts'
import { awaitedStatus, type StatusAsker } from '../../pins/copies/ask.ts'
import { type AwaitCopiesInit, awaitCopies, awaitCopy } from '../../pins/copies/await-copies.ts'
import type { CheckQuery, CopyCalls } from '../../pins/copies/checked-copy.ts'
import { repairCopy } from '../../pins/copies/repair-copies.ts'
import { barredIn, countedHolders, holdersOf, leastCopies, onlyStores } from '../../pins/holders.ts'
import { isEverywhere } from '../../pins/requests/pin-request.ts'
import { PARTS_UNTIL } from '../../state/pins/marks.ts'
import { type LeaseComponents, type LeasedCopies, leaseCopies } from './leases.ts'

const MAX_CAUSES = 5
const CONCURRENT_REPAIRS = 16
/** The first and the longest pause before `waitWhileKept` looks whether a pin still exists. */
const LOOK_MS = { first: 20, longest: 1000 } as const
/** Maximum number of concurrent reads of the pinset and the trash. On a client, each read is a call to a server. */
const LOOKUPS_AT_ONCE = 32

/** The replication plan for an upload, which is made before the content is read. */
export interface CopyPlan {
  /** The options for pinning the root. They allocate the pin to the peers that received the blocks. */
  readonly pinOptions: PinOptions
  /** The peers that should hold the content. */
  readonly holders: readonly PeerIdString[]
  /** How many of their copies the response waits for. */
  readonly minimum: number
  readonly copyTo: BlockCopies
  /** Whether this peer or one of the holders gets no private content. */
  readonly hasBarred: boolean
}

export interface CopiesComponents extends Omit<LeaseComponents, 'id'> {
  readonly pins: Pins
  readonly lookUp: KeptLookUp
  readonly calls: CopyCalls
  readonly tracker: PinTracker
  readonly rpc: PeerRpc
  /** Returns why blocks cannot be sent from this peer to another peer, or undefined if no reason is found. */
  readonly blockerTo?: AwaitCopiesInit['blockerTo']
  readonly logger: Logger
}

export interface WaitOptions extends AbortOptions {
  /**
   * If this is set, missing the minimum is a failure. It creates the error, and gets the holders that have no copy.
   * `isFull` says whether one of them has no room for it.
   */
  readonly ifShort?: (
    copies: number,
    causes: readonly string[],
    peers: readonly PeerIdString[],
    isFull: boolean
  ) => Error
  /** If the content is sharded, this is called first, to replace lost shards. Only an upload can do that. */
  readonly mend?: Mend | undefined
}

export class Copies {
  readonly #components: CopiesComponents & StatusAsker
  /** The running uploads whose holders have leased them. */
  readonly #leased = new Map<CidString, LeasedCopies>()
  readonly #self: PeerIdString

  constructor(components: CopiesComponents, self: PeerIdString) {
    this.#components = { ...components, id: self }
    this.#self = self
  }

  /**
   * Chooses the holders before the CID is known, so that they can receive the blocks during the upload.
   *
   * @param maxCopies - the maximum number of copies, or 0 for no limit
   */
  async plan(options: AddOptions, call: AbortOptions, maxCopies = 0): Promise<CopyPlan> {
    const { members, pins, ipfsNodeOf } = this.#components
    const pinOptions = { ...options, mode: 'recursive', pinUpdate: undefined } as const
    const pin = await pins.plan(pinOptions, { ...call, receiver: this.#self })
    if (maxCopies > 0 && (isEverywhere(pin) || pin.replicationFactorMax > maxCopies)) {
      const replicationFactorMin = Math.min(leastCopies(pin, members), maxCopies)
      return await this.plan({ ...options, replicationFactorMin, replicationFactorMax: maxCopies }, call)
    }
    const holders = holdersOf(pin, members)
    const others = holders.filter((peer) => peer !== this.#self)
    const barred = barredIn(members)
    return {
      holders,
      hasBarred: [this.#self, ...holders].some((peer) => barred.has(peer)),
      minimum: leastCopies(pin, members),
      pinOptions: isEverywhere(pin) ? pinOptions : { ...pinOptions, userAllocations: pin.allocations },
      copyTo: {
        nodes: others.map(ipfsNodeOf).filter((node) => node !== undefined),
        count: Math.min(others.length, leastCopies(pin, members) - 1)
      }
    }
  }

  /**
   * Copies a small upload to its holders before it is pinned, so that `wait` need not ask them. Dispose of the result
   * when the upload ends. It is undefined if the upload has not got its minimum number of copies.
   */
  async lease(
    cid: CidString,
    blocks: readonly IpfsBlock[],
    plan: CopyPlan,
    call: AbortOptions
  ): Promise<Disposable | undefined> {
    const roots = [{ cid, lineage: '', timestampMs: 0 }]
    const leased = await leaseCopies(this.#components, { ...plan, roots, blocks }, call)
    if (leased === undefined) return undefined
    this.#leased.set(cid, leased)
    return { [Symbol.dispose]: () => void (this.#leased.get(cid) === leased && this.#leased.delete(cid)) }
  }

  /** Returns the holders whose leases count for a pin that has been committed, if there are enough of them. */
  async #lessees(cid: CidString, holders: readonly PeerIdString[], count: number, call: AbortOptions) {
    const { peers = [], fence = 0 } = this.#leased.get(cid) ?? {}
    const own = peers.filter((peer) => holders.includes(peer))
    if (own.length < Math.max(1, count)) return undefined
    const passed = await this.#components.pins.fences?.passed(call).catch(() => undefined)
    return (passed ?? fence) < fence ? own : undefined
  }

  /**
   * Waits until the minimum number of copies is on disk, or until that number cannot currently be reached.
   *
   * @returns a report of the missing copies, if there are fewer than the minimum or if a holder is down. Otherwise
   *   undefined
   * @throws {ApiError} if there is no copy at all. The upload must then fail, because this peer may
   *   delete the uploaded blocks unless it is a holder itself
   */
  async wait(pin: Pin, { ifShort, mend, ...call }: WaitOptions): Promise<Shortfall | undefined> {
    const { members, pins, blockerTo, logger } = this.#components
    const { cid } = pin
    if (pin.type === 'meta-pin') return await this.#waitForShards(pin, mend, call)
    const sinceMs = performance.now()
    const count = leastCopies(pin, members)
    const { holders, fullMembers } = countedHolders(members)(pin)
    /** For each holder that has no copy yet, a function that returns the reason. */
    const missing = new Map(holders.map((peer) => [peer, (): string => 'it has not answered']))
    const statusOf = awaitedStatus(this.#components, cid)
    /**
     * Set if the holders' answers reveal that the cluster stores this content in shards. The check of `pin.type` above
     * misses that case if `pin` is an owner's claim, because the claim does not say that the content is sharded.
     */
    let isSharded = false
    const full = new Set<PeerIdString>()
    /** The holders that are still making their copies. */
    const working = new Set<PeerIdString>()
    const asking: Omit<AwaitCopiesInit, 'holders' | 'count'> = {
      blockerTo: async (peer, signal) => (peer === this.#self ? undefined : await blockerTo?.(peer, signal)),
      onStatus(peer, cause, isHopeful) {
        if (cause === undefined) missing.delete(peer)
        else missing.set(peer, cause)
        if (cause !== undefined && isHopeful) working.add(peer)
        else working.delete(peer)
      },
      async statusOf(peer, signal) {
        const answer = await statusOf(peer, signal)
        if (answer.isFull === true) full.add(peer)
        // Confirm the status `sharded` against the pinset, because the peer may be out of date or lying.
        if (answer.status !== 'sharded' || (await pins.get(cid))?.type !== 'meta-pin') return answer
        isSharded = true
        return { ...answer, status: 'pinned' }
      },
      signal: call.signal ?? new AbortController().signal
    }
    const confirmed = await this.#lessees(cid, holders, count, call)
    for (const peer of confirmed ?? []) missing.delete(peer)
    let copies = confirmed?.length ?? (await awaitCopies({ ...asking, holders, count }))
    if (isSharded) return await this.#waitForShards(pin, mend, call)
    // A storing member could report a copy that it does not have. So if any holder is an ordinary member, at least one
    // such holder must confirm its copy too.
    const isOnlyClaimed = () => copies > 0 && fullMembers.length > 0 && fullMembers.every((peer) => missing.has(peer))
    if (isOnlyClaimed() && (await awaitCopies({ ...asking, holders: fullMembers, count: 1 })) === 0) copies = 0
    if (pin.type === 'shard-pin') {
      // The holders of a shard fetch its blocks themselves, and skip the blocks that they already have. Those older
      // blocks may be damaged, so ask each holder to verify its copy. This costs nothing for a holder that has just
      // fetched every block.
      const done = fullMembers.filter((peer) => peer !== this.#self && !missing.has(peer))
      const damaged = await this.#repairAt(done, { cid, mode: pin.mode, reason: 'shard', sinceMs }, call)
      for (const [peer, cause] of damaged) missing.set(peer, () => cause)
      copies = isOnlyClaimed() ? 0 : Math.max(0, copies - damaged.size)
    }
    const confirmedCount = new Set(holders).size - missing.size
    invariant(
      copies <= confirmedCount,
      () => `${copies} copies of ${cid} were counted, and ${confirmedCount} confirmed`
    )
    // Once the minimum is reached, the remaining copies are usually still being made. In that case, report only the
    // holders that are down.
    const causes =
      copies < count
        ? [...missing].slice(0, MAX_CAUSES).map(([peer, cause]) => `${nameOfPeer(peer)} has none, because ${cause()}`)
        : members
            .list()
            .filter(({ id, status }) => missing.has(id) && (status === 'failed' || status === 'left'))
            .slice(0, MAX_CAUSES)
            .map(({ id, status }) => `${nameOfPeer(id)} ${status === 'left' ? 'is stopped' : 'does not answer'}`)
    if (copies < count && ifShort !== undefined)
      throw ifShort(copies, causes, [...missing.keys()], !full.isDisjointFrom(missing))
    if (copies === 0) {
      const message = `no peer has stored ${cid} yet. It stays pinned, but add it again to be safe`
      const code = full.isDisjointFrom(missing) ? 'not-enough-allocations' : 'disk-full'
      throw createApiError(code, [message, ...causes].join('. '))
    }
    if (copies < count)
      logger.warn({ cid, copies, wanted: count, causes }, 'added content has fewer copies than it should')
    if (copies >= count && causes.length === 0) return undefined
    const report = { copies, wanted: Math.max(count, holders.length), causes }
    if (copies >= count) return report
    const hasFailed = members.list().some(({ id, status }) => status === 'alive' && missing.has(id) && !working.has(id))
    return { ...report, minimum: count, ...(isEverywhere(pin) && !hasFailed && { isExcused: true }) }
  }

  /**
   * Like `wait`, but also returns once the CID is neither pinned nor in the trash. No holder will copy it then, and
   * `wait` cannot tell that from a holder that has not learned of the pin yet.
   */
  async waitWhileKept(pin: Pin, call: AbortOptions): Promise<void> {
    const ended = new AbortController()
    const signal = AbortSignal.any(call.signal === undefined ? [ended.signal] : [ended.signal, call.signal])
    const untilRemoved = async (): Promise<void> => {
      for (const backoff = new Backoff(LOOK_MS.first, LOOK_MS.longest); await backoff.wait(signal); ) {
        const found = await this.#components.lookUp(pin.cid, { signal })
        if (found.pin === undefined && found.kept === undefined) return
      }
      signal.throwIfAborted()
    }
    await Promise.race([this.wait(pin, { signal }), untilRemoved()]).finally(() => ended.abort())
  }

  async #waitForShards(
    { cid, replicationFactorMin: minimum }: Pin,
    mend: Mend | undefined,
    call: AbortOptions
  ): Promise<Shortfall | undefined> {
    await mend?.(cid)
    let shortfall: Shortfall | undefined
    for await (const shard of this.#withShards([cid])) {
      shortfall = worse(shortfall, await this.wait(shard, call))
      // The shards get the factors of a new claim only a moment after their root.
      const copies = leastCopies(shard, this.#components.members)
      if (copies < minimum && !isEverywhere(shard))
        shortfall = worse(shortfall, {
          copies,
          wanted: minimum,
          minimum,
          causes: ['its shards get further copies later']
        })
    }
    return shortfall
  }

  /**
   * Prepares to verify and repair the existing copies, in case the uploaded content is already in the cluster. Call it
   * before the roots of the upload are pinned, because it checks which of them were there before.
   *
   * @returns a function that performs the repair. Call that function after `wait`, while this peer still has the
   *   uploaded blocks. It returns immediately if the content is new
   */
  async repairer(roots: readonly CidString[], call: AbortOptions): Promise<() => Promise<Shortfall | undefined>> {
    const sinceMs = performance.now()
    const known = this.#known(roots, call)
    // `known` finds the roots that were in the cluster before this upload, so it should finish before the upload pins
    // them. With few roots it normally does, and the upload need not wait for it. If it does finish late, new content
    // is mistaken for existing content. That only costs the holders an extra verification.
    if (roots.length > LOOKUPS_AT_ONCE) await known
    else known.catch(() => undefined)
    return async () => {
      const pins = this.#withShards(await known)
      const repairs = Array.from({ length: (await known).length > 0 ? CONCURRENT_REPAIRS : 0 }, async () => {
        let shortfall: Shortfall | undefined
        for await (const pin of pins) shortfall = worse(shortfall, await this.#repair(pin, sinceMs, call))
        return shortfall
      })
      return (await Promise.all(repairs)).reduce(worse, undefined)
    }
  }

  async #known(roots: readonly CidString[], call: AbortOptions): Promise<readonly CidString[]> {
    const known: CidString[] = []
    for (const some of slicesOf(roots, LOOKUPS_AT_ONCE)) {
      const found = await Promise.all(some.map((cid) => this.#components.lookUp(cid, call)))
      const isKnown = found.map(({ pin, kept }) => (pin ? !(PARTS_UNTIL in pin.metadata) : kept !== undefined))
      known.push(...some.filter((_cid, position) => isKnown[position]))
    }
    return known
  }

  /**
   * Yields the pins that contain the blocks of these roots. For sharded content these are the shards, and otherwise the
   * root's own pin.
   */
  async *#withShards(roots: readonly CidString[]): AsyncGenerator<Pin> {
    for (const root of roots) {
      for (let next: CidString | undefined = root; next !== undefined; ) {
        const pin: Pin | undefined = await this.#components.pins.get(next)
        if (pin !== undefined && pin.type !== 'meta-pin' && !(PARTS_UNTIL in pin.metadata)) yield pin
        next = pin?.type === 'meta-pin' || pin?.type === 'shard-pin' ? pin.reference : undefined
      }
    }
  }

  async #repair(pin: Pin, sinceMs: number, call: AbortOptions): Promise<Shortfall | undefined> {
    const { members } = this.#components
    const holders = holdersOf(pin, members)
    // Skip the holders that are down, because `wait` reports them.
    const alive = members.list().flatMap(({ id, status }) => (status === 'alive' && holders.includes(id) ? [id] : []))
    const damaged = await this.#repairAt(alive, { cid: pin.cid, mode: pin.mode, reason: 'upload', sinceMs }, call)
    if (damaged.size === 0) return undefined
    const causes = [...damaged]
      .slice(0, MAX_CAUSES)
      .map(([peer, cause]) => `${nameOfPeer(peer)} has none, because ${cause}`)
    const [copies, minimum] = [alive.length - damaged.size, leastCopies(pin, members)]
    return { copies, wanted: holders.length, causes, ...(copies < minimum && { minimum }) }
  }

  /**
   * Makes each of the peers verify its copy, and repair it if necessary.
   *
   * @returns the peers that have no intact copy, each with the reason
   */
  async #repairAt(
    peers: readonly PeerIdString[],
    question: CheckQuery,
    call: AbortOptions
  ): Promise<ReadonlyMap<PeerIdString, string>> {
    const { members, calls } = this.#components
    const statusOf = awaitedStatus(this.#components, question.cid)
    const damaged = new Map<PeerIdString, string>()
    const repairs = peers.map(async (peer) => {
      const isStoring = onlyStores(members, peer)
      const awaitOwn = (signal: AbortSignal) => awaitCopy(peer, statusOf, signal)
      const cause = await repairCopy({ calls, peer, isStoring, question, awaitCopy: awaitOwn }, call)
      if (cause !== undefined) damaged.set(peer, cause)
    })
    await Promise.all(repairs)
    return damaged
  }
}

const gravityOf = ({ minimum, isExcused }: Shortfall): number => (minimum === undefined ? 0 : isExcused ? 1 : 2)

/**
 * Of two reports about missing copies, returns the one that misses its minimum, or else the one with fewer copies. An
 * upload that has several pins reports only the worst case.
 */
export const worse = (a: Shortfall | undefined, b: Shortfall | undefined): Shortfall | undefined =>
  a === undefined || (b !== undefined && (gravityOf(b) - gravityOf(a) || a.copies - b.copies) > 0) ? b : a
