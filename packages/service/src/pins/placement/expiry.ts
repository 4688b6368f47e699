/**
 * The background worker `expiry`. It removes claims that have expired, and claims on shards whose root is no longer
 * pinned. Each removal is a normal unpin command in the log.
 *
 * Only the leader runs it, so that each claim is removed once and no particular peer has to be up. A *sweep* of the
 * pinset is attempted every `state_sync_interval`, and when a server becomes the leader. A sweep reads every pin, so
 * it remembers the pins that expire next. Until these are used up, only they are read when their time has come.
 */

import { type AbortOptions, errorMessage, type Logger, LoopWorker, pause, type WorkerStatus } from '@quorate/base'
import type { CidString, Pin } from '@quorate/client/api'
import type { Claim, PinsetChange, PinsetListener } from '@quorate/ports'
import type { Raft } from '@quorate/raft'
import { clusterClock } from '@quorate/rules'
import type { RaftConsensus } from '../../cluster/consensus/raft-consensus.ts'
import type { OpResult } from '../../state/log/ops.ts'
import { idIn, isOfOwner, isSpareAttempt, OPERATORS, ownerClaimant } from '../../state/pins/claims.ts'
import { SHARD_OF } from '../../state/pins/marks.ts'
import { isPart } from '../../state/pins/removed-pin.ts'
import type { PinsetState } from '../../state/pinset-state.ts'
import type { ShardClaims, ShardNeeds } from '../shards/shard-claims.ts'

/**
 * How long a shard may stay pinned without its root before the shard is removed. The delay is needed because an upload
 * commits the shards first and the root last.
 */
const ROOT_MS = 60 * 60 * 1000
/** Maximum number of remembered expiries, which take about 12 MB. When there are more, the later half is forgotten. */
const MAX_REMEMBERED = 100_000
/** Takes the place of a CID among the remembered expiries, for the earliest expiry of the owners' pin requests. */
const REQUESTS = ''

export interface ExpiryComponents {
  readonly raft: Raft<OpResult>
  readonly consensus: Pick<RaftConsensus, 'logUnpinUnchanged'>
  readonly pinset: Pick<PinsetState, 'claims' | 'listClaims' | 'count'> & {
    readonly owners: Pick<PinsetState['owners'], 'having' | 'onPending'>
  }
  readonly shards: Pick<ShardClaims, 'settle' | 'prepare' | 'finish' | 'isPinned'>
  /**
   * Calls the listener for every change of the pinset.
   *
   * @returns a function that stops the notifications
   */
  readonly follow: (listener: PinsetListener) => () => void
  /**
   * Returns the current time as agreed by the members, in milliseconds since the Unix epoch. The leader's own clock is
   * not used, because it could be hours ahead. Pins would then expire too early, which cannot be undone once their
   * content has been deleted.
   */
  readonly commonTime: (options: AbortOptions) => Promise<number>
  /**
   * Returns the reason why expiry is paused, or undefined if it is not.
   *
   * @default expiry is never paused
   */
  readonly pausedFor?: () => string | undefined
  /**
   * Whether a claim was made by a mirror, and is to be removed only when the source datacenter removes its pin.
   *
   * @default false for every claim
   */
  readonly followsSource?: (claim: Claim) => boolean
  readonly logger: Logger
  /** Milliseconds since the Unix epoch. @default the cluster's clock */
  readonly now?: () => number
}

export class Expiry extends LoopWorker {
  readonly #parts: ExpiryComponents
  readonly #intervalMs: number
  #isSweeping = false
  /** Every expiry before this time is in `#remembered`, so the pinset need not be read until then. */
  #earliestMs = 0
  /** The earliest expiry of each CID that has one before `#earliestMs`. The pin may have changed since. */
  readonly #remembered = new Map<CidString, number>()

  /** @param intervalMs - the interval between sweeps (`state_sync_interval`) */
  constructor(components: ExpiryComponents, intervalMs: number) {
    super('expiry')
    this.#parts = components
    this.#intervalMs = intervalMs
  }

  protected async run(signal: AbortSignal): Promise<void> {
    using listeners = new DisposableStack()
    listeners.defer(this.#parts.raft.on('role', ({ role }) => role === 'leader' && this.#sweep()))
    listeners.defer(this.#parts.follow((change) => this.#onChange(change)))
    listeners.defer(
      this.#parts.pinset.owners.onPending((_owner, _cid, expireAtMs) => this.#expiresAt(expireAtMs, REQUESTS))
    )
    do this.#sweep()
    while (await pause(this.#intervalMs, signal, { ref: false }))
  }

  #onChange(change: PinsetChange): void {
    if (change.type === 'restored') this.#earliestMs = 0
    else if (change.type === 'pin') {
      for (const { pin } of change.claims ?? [change]) this.#expiresAt(pin.expireAtMs, keyOf(pin))
      if (isPart(change.pin)) this.#expiresAt(change.pin.timestampMs + ROOT_MS)
      // A sharded root that was changed may have new replication factors. Force a sweep of the pinset, which copies
      // these factors to the root's shards.
      if (change.pin.type === 'meta-pin' && change.before !== undefined) this.#expiresAt(0)
    } else if (change.pin.type === 'meta-pin') this.#expiresAt(this.#now())
  }

  override status(): WorkerStatus {
    const isLeader = this.#parts.raft.status().role === 'leader'
    if (!isLeader) return this.activity.standby()
    const status = this.activity.status()
    const reason = this.#parts.pausedFor?.()
    return reason === undefined ? status : { ...status, state: 'off', detail: reason }
  }

  #sweep(): void {
    if (this.tasks.signal.aborted || this.#isSweeping || this.#parts.raft.status().role !== 'leader') return
    if (this.#parts.pausedFor?.() !== undefined) return
    const nowMs = this.#now()
    const readsAll = this.#earliestMs <= nowMs
    if (!readsAll && !this.#remembered.values().some((expireAtMs) => expireAtMs <= nowMs)) return
    this.#isSweeping = true
    this.tasks.run(async (signal) => {
      await (readsAll ? this.#unpinExpired(signal) : this.#unpinRemembered(signal)).catch((error: unknown) => {
        this.#earliestMs = 0
        this.activity.fail(error)
        if (!signal.aborted)
          this.#parts.logger.warn({ error: errorMessage(error) }, 'cannot unpin all expired pins, will try again')
      })
      this.#isSweeping = false
    })
  }

  #now(): number {
    return this.#parts.now?.() ?? clusterClock.earliest()
  }

  /** Notes an expiry. Without a `key` under which it can be remembered, the whole pinset is read at that time. */
  #expiresAt(expireAtMs: number | undefined, key?: CidString): void {
    if (expireAtMs === undefined || expireAtMs >= this.#earliestMs) return
    const remembered = this.#remembered
    if (key === undefined) this.#earliestMs = expireAtMs
    else remembered.set(key, Math.min(expireAtMs, remembered.get(key) ?? expireAtMs))
    if (remembered.size <= MAX_REMEMBERED) return
    this.#earliestMs = Math.min(this.#earliestMs, Float64Array.from(remembered.values()).sort()[MAX_REMEMBERED / 2]!)
    for (const [other, atMs] of remembered) if (atMs >= this.#earliestMs) remembered.delete(other)
  }

  /** Removes the expired claims of the remembered pins. The claims that remain are remembered again. */
  async #unpinRemembered(signal: AbortSignal): Promise<void> {
    const nowMs = await this.#parts.commonTime({ signal })
    const due = [...this.#remembered].flatMap(([key, expireAtMs]) => (expireAtMs <= nowMs ? [key] : []))
    this.activity.begin('pins checked', due.length)
    let unpinned = 0
    for (const key of due) {
      signal.throwIfAborted()
      this.#remembered.delete(key)
      this.activity.advance()
      unpinned += await (key === REQUESTS ? this.#endRequests(nowMs, signal) : this.#end(key, nowMs, undefined))
    }
    this.activity.finish(`${unpinned} unpinned`)
  }

  async #unpinExpired(signal: AbortSignal): Promise<void> {
    const { pinset, commonTime, shards } = this.#parts
    this.activity.begin('pins checked', pinset.count())
    let unpinned = 0
    const sweptAtMs = await commonTime({ signal })
    // Reset the earliest expiry before the pinset is read, so that changes made during the sweep can lower it again.
    this.#earliestMs = Number.POSITIVE_INFINITY
    this.#remembered.clear()
    let needs: ShardNeeds | undefined
    for await (const listed of pinset.listClaims({ signal })) {
      this.activity.advance()
      // A sharded root from an import or an earlier release may not have claims on its shards yet. Create those claims
      // before any claim on a shard is removed, or a shard that such a root needs could be unpinned.
      if (isPart(listed.pin)) needs ??= await shards.settle({ signal })
      if ((await this.#ended(listed.claims, sweptAtMs, needs)).length === 0) continue
      if (isPart(listed.pin)) needs = await shards.settle({ signal })
      unpinned += await this.#end(listed.pin.cid, sweptAtMs, needs)
    }
    unpinned += await this.#endRequests(sweptAtMs, signal)
    this.activity.finish(`${unpinned} unpinned`)
  }

  /**
   * Removes the expired pin requests of owners. A request that is pending or has failed is not in the pinset, so the
   * sweep of the pinset does not find it.
   *
   * @returns the number of removed requests
   */
  async #endRequests(nowMs: number, signal: AbortSignal): Promise<number> {
    const { pinset, consensus } = this.#parts
    let count = 0
    for await (const page of pinset.owners.having('request', { signal })) {
      for (const { owner, request } of page) {
        const { pin } = request!
        const call = { signal, by: 'expiry', claimant: ownerClaimant(owner) }
        if ((pin.expireAtMs ?? Infinity) <= nowMs && (await consensus.logUnpinUnchanged(pin, call))) count++
        else this.#expiresAt(pin.expireAtMs, REQUESTS)
      }
    }
    return count
  }

  /**
   * Removes the expired claims on a CID. A claim on a shard stays for as long as its sharded root is pinned. Without a
   * pinned root, the claim is also removed once it is older than `ROOT_MS`.
   *
   * @returns the number of removed claims
   */
  async #end(cid: CidString, nowMs: number, needs: ShardNeeds | undefined): Promise<number> {
    const { pinset, consensus, shards, logger } = this.#parts
    const call = { signal: this.tasks.signal, by: 'expiry' }
    // Read the claims again, because the CID may have been pinned again during the sweep.
    const claimed = await pinset.claims(cid)
    const ended = await this.#ended(claimed?.claims ?? [], nowMs, needs)
    if (claimed === undefined || ended.length === 0) return 0
    const former = claimed.pin.type === 'meta-pin' ? await shards.prepare(claimed.pin, call) : undefined
    let count = 0
    for (const { claimant, reason, pin } of ended) {
      if (await consensus.logUnpinUnchanged(pin, { ...call, claimant })) {
        count++
        logger.info({ cid, holder: claimant }, `unpinned ${reason}`)
      } else this.#expiresAt(nowMs, keyOf(pin))
    }
    if (former !== undefined) await shards.finish(cid, former, call)
    return count
  }

  async #ended(claims: readonly Claim[], nowMs: number, needs: ShardNeeds | undefined): Promise<EndedClaim[]> {
    const ended: EndedClaim[] = []
    for (const claim of claims) {
      if (claim.pin.protected === true && !isOfOwner(claim) && !isSpareAttempt(claim, claims)) continue
      const reason = await this.#reasonToEnd(claim, nowMs, needs)
      if (reason !== undefined) ended.push({ ...claim, reason })
    }
    return ended
  }

  async #reasonToEnd(
    { claimant, pin }: Claim,
    nowMs: number,
    needs: ShardNeeds | undefined
  ): Promise<string | undefined> {
    // A claim that a mirror has made is removed only when the source datacenter removes its pin. The claim's own expiry
    // may be outdated, because the source may have protected the pin or extended its expiry since the mirror last
    // copied it.
    if (this.#parts.followsSource?.({ claimant, pin }) === true) return undefined
    // The operators have a claim on a shard only if the shard comes from an import or an earlier release. Such a claim
    // names just one root in its `shard-of` metadata, and may have the expiry of that root. Other roots may need the
    // same shard, so keep the claim unless it is certain that none does.
    const isGiven = isPart(pin) && claimant === OPERATORS
    if (isGiven && (needs === undefined || needs.isInDoubt || needs.roots.has(pin.cid))) return undefined
    const root = isGiven ? pin.metadata[SHARD_OF] : idIn(claimant, 'root')
    if (root !== undefined && (await this.#parts.shards.isPinned(root))) return undefined
    if (pin.expireAtMs !== undefined && pin.expireAtMs <= nowMs)
      return `a pin that has expired at ${new Date(pin.expireAtMs).toISOString()}`
    this.#expiresAt(pin.expireAtMs, keyOf(pin))
    if (root === undefined) return undefined
    const lostAtMs = pin.timestampMs + ROOT_MS
    if (lostAtMs < nowMs) return 'a shard whose root is gone'
    this.#expiresAt(lostAtMs)
    return undefined
  }
}

/** The expiry of a shard is not remembered, because only a sweep finds out which roots still need the shard. */
const keyOf = (pin: Pin): CidString | undefined => (isPart(pin) ? undefined : pin.cid)

type EndedClaim = Claim & { readonly reason: string }
