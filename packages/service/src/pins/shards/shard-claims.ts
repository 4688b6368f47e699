/**
 * Keeps the shards of sharded content pinned for exactly as long as a root needs them (decision 0060). It runs on every
 * server.
 *
 * A root has a claim on each of its shards. An upload creates these claims itself. A root that comes from an import, a
 * backup or an earlier release lacks them, and is called *unsettled*. This file creates the missing claims from the
 * root's list of shards, and does so before any claim on a shard is removed.
 */

import { type AbortOptions, slicesOf } from '@quorate/base'
import { type CidString, InvalidPinError, type Pin } from '@quorate/client/api'
import type { Claimant, PinsetChange, RemovalOptions } from '@quorate/ports'
import type { RaftConsensus } from '../../cluster/consensus/raft-consensus.ts'
import { batchLimits } from '../../state/log/ops.ts'
import { type ClaimedPin, claimOf, idIn, OPERATORS, rootClaimant, withoutPrivacy } from '../../state/pins/claims.ts'
import { SHARD_OF } from '../../state/pins/marks.ts'
import { encodePin } from '../../state/pins/pin-codec.ts'
import { isPart } from '../../state/pins/removed-pin.ts'
import type { PinsetState } from '../../state/pinset-state.ts'
import { listShards, type ShardListComponents } from './shard-list.ts'

export interface ShardClaimsComponents extends ShardListComponents {
  readonly state: Pick<PinsetState, 'withEntry' | 'get' | 'claims' | 'list'>
  readonly consensus: Pick<RaftConsensus, 'logPins' | 'logUnpins'>
}

/** The shards that are needed by unsettled roots, whose claims may be incomplete. */
export interface ShardNeeds {
  /** For each shard, the unsettled roots that need it. */
  readonly roots: ReadonlyMap<CidString, readonly CidString[]>
  /** True if the shard list of some root cannot be read. That root could need any shard. */
  readonly isInDoubt: boolean
}

interface Unsettled {
  readonly root: Pin
  readonly shards: readonly Pin[]
  /** Marks the root as settled. Call it when the root has all its claims. */
  readonly settled: () => void
}

export class ShardClaims {
  readonly #parts: ShardClaimsComponents
  /** The roots whose claims may be incomplete, each with the value of `#changeCount` at its last change. */
  readonly #unsettled = new Map<CidString, number>()
  #changeCount = 0
  /**
   * `#unknownAt` is the value of `#changeCount` at the last change that may have unsettled any root. `#scannedAt` is
   * its value at the start of the last scan of the whole pinset. Another scan is needed while
   * `#scannedAt < #unknownAt`.
   */
  #unknownAt = 0
  #scannedAt = -1

  constructor(components: ShardClaimsComponents) {
    this.#parts = components
  }

  /** Must be called with every change of the pinset. */
  onChange(change: PinsetChange): void {
    if (change.type === 'unpin') this.#unsettled.delete(change.cid)
    else if (change.type === 'restored') this.#unknownAt = ++this.#changeCount
    else if (change.pin.type === 'meta-pin') this.#unsettled.set(change.pin.cid, ++this.#changeCount)
    else if (isPart(change.pin) && change.claims === undefined) this.#unknownAt = ++this.#changeCount
  }

  /** Returns the pinned roots that need a shard. It does not modify any claims. */
  async rootsOf({ pin, claims }: ClaimedPin, call: AbortOptions): Promise<readonly CidString[]> {
    if (!isPart(pin)) return []
    const roots = new Set((await this.#readUnsettled(call)).needs.roots.get(pin.cid))
    for (const root of claims.flatMap(({ claimant }) => idIn(claimant, 'root') ?? []))
      if (await this.isPinned(root)) roots.add(root)
    return [...roots]
  }

  async isPinned(root: CidString): Promise<boolean> {
    return (await this.#parts.state.get(root))?.type === 'meta-pin'
  }

  /**
   * Returns false if one of the root's shards is missing. A root whose list cannot be read is treated as complete,
   * because a restore replaces the shards of an incomplete root, and a temporary read failure must not cause that.
   */
  async isWhole(root: Pin, call: AbortOptions): Promise<boolean> {
    return (await listShards(root, this.#parts, call).catch(() => undefined))?.fault === undefined
  }

  /**
   * Prepares a caller's request to unpin a shard, by removing the claims of roots that are no longer pinned.
   *
   * @throws {InvalidPinError} if a pinned root still needs the shard
   */
  async free(shard: ClaimedPin, call: RemovalOptions): Promise<void> {
    const { cid, type } = shard.pin
    const [root] = await this.rootsOf(shard, call)
    if (root !== undefined) throw new InvalidPinError(`cannot unpin a ${type}: ${root} needs it. Unpin that instead`)
    for (const { claimant } of shard.claims)
      if (claimant.startsWith('root:')) await this.#parts.consensus.logUnpins([cid], { ...call, claimant })
  }

  /**
   * Creates the missing claims of all unsettled roots. It then removes the operators' claims on those shards, which
   * only an import or an earlier release can have created.
   */
  async settle(call: AbortOptions): Promise<ShardNeeds> {
    const { unsettled, needs } = await this.#readUnsettled(call)
    for (const { root, shards } of unsettled) await this.#claim(root, shards, undefined, call)
    // Remove the operators' claims only after every root has its own, because any of the roots may have relied on them.
    for (const { root, shards, settled } of needs.isInDoubt ? [] : unsettled) {
      await this.#claim(root, shards, OPERATORS, call)
      settled()
    }
    return needs
  }

  /**
   * Must be called before a root is removed or replaced.
   *
   * @returns the root's shards, to be passed to `finish`
   */
  async prepare(root: Pin, call: AbortOptions): Promise<readonly Pin[]> {
    await this.settle(call)
    return (await this.#shardsOf(root, call)) ?? []
  }

  /**
   * Updates the claims on the shards after a root was pinned, removed or replaced. If this is interrupted, the leader
   * completes the work (`pins/placement/expiry.ts`).
   *
   * @param former - the shards that the root had before, as returned by `prepare`
   */
  async finish(cid: CidString, former: readonly Pin[], call: RemovalOptions): Promise<void> {
    const { state, consensus } = this.#parts
    const root = await state.get(cid)
    const shards = root?.type === 'meta-pin' ? await this.#shardsOf(root, call) : []
    // The root may still need any of its former shards. The leader releases the others once the list can be read.
    if (shards === undefined) return
    // Create any missing claims again. An earlier removal of the same root may have removed claims that were made for
    // the current pin.
    if (root !== undefined) await this.#claim(root, shards, undefined, call)
    const kept = new Set(shards.map((shard) => shard.cid))
    const ended = former.map((shard) => shard.cid).filter((shard) => !kept.has(shard))
    if (ended.length === 0) return
    await this.settle(call)
    await consensus.logUnpins(ended, { ...call, claimant: rootClaimant(cid), reference: root?.reference })
  }

  /** Returns the shards of a root, or undefined if its list cannot be read. */
  async #shardsOf(root: Pin, call: AbortOptions): Promise<readonly Pin[] | undefined> {
    try {
      return (await listShards(root, this.#parts, call)).shards
    } catch {
      call.signal?.throwIfAborted()
      return undefined
    }
  }

  async #readUnsettled(call: AbortOptions): Promise<{ unsettled: readonly Unsettled[]; needs: ShardNeeds }> {
    const { state } = this.#parts
    if (this.#scannedAt < this.#unknownAt) {
      const beganAt = this.#changeCount
      for await (const { cid, type } of state.list(call))
        if (type === 'meta-pin') this.#unsettled.set(cid, ++this.#changeCount)
      this.#scannedAt = beganAt
    }
    const unsettled: Unsettled[] = []
    const roots = new Map<CidString, CidString[]>()
    let isInDoubt = false
    for (const [cid, change] of [...this.#unsettled]) {
      const forget = (): void => void (this.#unsettled.get(cid) === change && this.#unsettled.delete(cid))
      const root = await state.get(cid)
      if (root?.type !== 'meta-pin') {
        forget()
        continue
      }
      try {
        const { shards, fault } = await listShards(root, this.#parts, call)
        for (const shard of shards) roots.set(shard.cid, [...(roots.get(shard.cid) ?? []), cid])
        // A root with missing shards stays unsettled, because a restore pins the root before its shards.
        unsettled.push({ root, shards, settled: fault === undefined ? forget : () => undefined })
      } catch {
        call.signal?.throwIfAborted()
        isInDoubt = true
      }
    }
    return { unsettled, needs: { roots, isInDoubt } }
  }

  /**
   * Commits the claims of a root on its shards.
   *
   * If `replaces` is undefined, it writes each claim that is missing or whose replication factors or privacy differ
   * from the root's. Otherwise it takes over the claims that the claimant `replaces` has on these shards.
   */
  async #claim(root: Pin, shards: readonly Pin[], replaces: Claimant | undefined, call: AbortOptions): Promise<void> {
    const { state, consensus } = this.#parts
    const claimant = rootClaimant(root.cid)
    for (const batch of slicesOf(shards, batchLimits.changes)) {
      const some = batch.map(async (shard) => {
        const claimed = await state.claims(shard.cid)
        const own = claimOf(claimed, claimant)
        const wanted = claimOfRoot(root, own ?? claimOf(claimed, OPERATORS) ?? shard)
        const isCurrent =
          own?.replicationFactorMin === wanted.replicationFactorMin &&
          own.replicationFactorMax === wanted.replicationFactorMax &&
          own.private === wanted.private
        return (replaces === undefined ? isCurrent : !claimOf(claimed, replaces)) ? [] : [encodePin(wanted)]
      })
      const records = (await Promise.all(some)).flat()
      // The root may have been removed in the meantime, and its shards must then not be pinned again.
      if (records.length > 0 && (await this.isPinned(root.cid)))
        await consensus.logPins(records, { ...call, claimant, replaces })
    }
  }
}

/**
 * Builds the claim of a root on one of its shards. The claim has no expiry, because it is removed together with the
 * root. It gets the root's privacy and replication factors, except that shards created by IPFS Cluster keep their own
 * factors.
 */
export function claimOfRoot(root: Pin, former: Pin): Pin {
  const shard = { ...withoutPrivacy(former), ...(root.private === true && { private: true }) }
  if (!(SHARD_OF in shard.metadata)) return { ...shard, expireAtMs: undefined }
  const { replicationFactorMin, replicationFactorMax } = root
  return {
    ...shard,
    replicationFactorMin,
    replicationFactorMax,
    allocations: shard.allocations.slice(0, Math.max(0, replicationFactorMax)),
    metadata: { ...shard.metadata, [SHARD_OF]: root.cid },
    expireAtMs: undefined
  }
}
