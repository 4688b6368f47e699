/**
 * Keeps the shards of sharded content pinned for exactly as long as a root needs them (decision 0060). Every server has one.
 *
 * A root has a claim on each of its shards. An upload makes these claims itself. A root of an import, a backup or an earlier release comes without them,
 * so this derives them from the list of its shards, before any shard loses a claim. Below feature level 8 the lists are read for each removal instead.
 */

import type { AbortOptions } from '@quorate/base'
import { type CidString, InvalidPinError, type Pin } from '@quorate/client/api'
import type { Claimant, PinsetChange, RemovalOptions } from '@quorate/ports'
import type { RaftConsensus } from '../../cluster/consensus/raft-consensus.ts'
import { type ClaimedPin, claimOf, idIn, OPERATORS, rootClaimant } from '../../state/claims.ts'
import { SHARD_OF } from '../../state/marks.ts'
import { batchLimits } from '../../state/ops.ts'
import { encodePin } from '../../state/pin-codec.ts'
import type { PinsetState } from '../../state/pinset-state.ts'
import { isPart } from '../../state/removed-pin.ts'
import { listShards, type ShardListComponents } from './shard-list.ts'

export interface ShardClaimsComponents extends ShardListComponents {
  readonly state: Pick<PinsetState, 'withEntry' | 'get' | 'claims' | 'list'>
  readonly consensus: Pick<RaftConsensus, 'hasClaims' | 'logPins' | 'logUnpins'>
}

/** What the roots need whose claims may be incomplete. */
export interface ShardNeeds {
  /** By shard. */
  readonly roots: ReadonlyMap<CidString, readonly CidString[]>
  /** The list of a root cannot be read, so it may need any shard. */
  readonly isInDoubt: boolean
}

interface Unsettled {
  readonly root: Pin
  readonly shards: readonly Pin[]
  /** To be called when the root has all its claims. */
  readonly settled: () => void
}

export class ShardClaims {
  readonly #parts: ShardClaimsComponents
  /** The roots whose claims may be incomplete, each with the number of its last change. */
  readonly #unsettled = new Map<CidString, number>()
  #changeCount = 0
  /** The number of the last change after which any root may be unsettled, and of the last one before a search of the whole pinset. */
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

  /** The pinned roots that need a shard. Changes nothing. */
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

  /** False if the root lacks a shard. */
  async isWhole(root: Pin, call: AbortOptions): Promise<boolean> {
    return (await listShards(root, this.#parts, call).catch(() => undefined))?.fault === undefined
  }

  /** Prepares the removal of a shard by a caller: ends the claims of roots that are gone. @throws {InvalidPinError} if a root needs it */
  async free(shard: ClaimedPin, call: RemovalOptions): Promise<void> {
    const { cid, type } = shard.pin
    const [root] = await this.rootsOf(shard, call)
    if (root !== undefined) throw new InvalidPinError(`cannot unpin a ${type}: ${root} needs it. Unpin that instead`)
    for (const { claimant } of shard.claims)
      if (claimant.startsWith('root:')) await this.#parts.consensus.logUnpins([cid], { ...call, claimant })
  }

  /** Gives every root its claims. The operators' claim on a shard is only that of an import or an earlier release, so it ends when roots have taken over. */
  async settle(call: AbortOptions): Promise<ShardNeeds> {
    const { unsettled, needs } = await this.#readUnsettled(call)
    if (!this.#parts.consensus.hasClaims()) return needs
    for (const { root, shards } of unsettled) await this.#claim(root, shards, undefined, call)
    // Only now, because another root may have relied on the operators' claim.
    for (const { root, shards, settled } of needs.isInDoubt ? [] : unsettled) {
      await this.#claim(root, shards, OPERATORS, call)
      settled()
    }
    return needs
  }

  /** To be called before a root is removed or replaced. @returns its shards, for `release` */
  async prepare(root: Pin, call: AbortOptions): Promise<readonly Pin[]> {
    await this.settle(call)
    return await this.#shardsOf(root, call)
  }

  /**
   * To be called after a root was pinned, removed or replaced. If this is interrupted, the leader does the rest (`placement/expiry.ts`).
   *
   * @param former - the shards that it had before
   */
  async finish(cid: CidString, former: readonly Pin[], call: RemovalOptions): Promise<void> {
    const { state, consensus } = this.#parts
    const root = await state.get(cid)
    const shards = root?.type === 'meta-pin' ? await this.#shardsOf(root, call) : []
    // An earlier removal of the same root may have ended claims that were made for this one.
    if (root !== undefined && consensus.hasClaims()) await this.#claim(root, shards, undefined, call)
    const kept = new Set(shards.map((shard) => shard.cid))
    let ended = former.map((shard) => shard.cid).filter((shard) => !kept.has(shard))
    if (ended.length === 0) return
    const hasClaims = consensus.hasClaims()
    const needs = await this.settle(call)
    if (!hasClaims) ended = ended.filter((shard) => !needs.roots.has(shard))
    await consensus.logUnpins(ended, { ...call, claimant: rootClaimant(cid), reference: root?.reference })
  }

  /** Empty if the list cannot be read. */
  async #shardsOf(root: Pin, call: AbortOptions): Promise<readonly Pin[]> {
    try {
      return (await listShards(root, this.#parts, call)).shards
    } catch {
      call.signal?.throwIfAborted()
      return []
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
        // A restore pins the root before its shards.
        unsettled.push({ root, shards, settled: fault === undefined ? forget : () => undefined })
      } catch {
        call.signal?.throwIfAborted()
        isInDoubt = true
      }
    }
    return { unsettled, needs: { roots, isInDoubt } }
  }

  /** Makes the claims that the root lacks or that have other copies than it, or those that take the place of the claims of `replaces`. */
  async #claim(root: Pin, shards: readonly Pin[], replaces: Claimant | undefined, call: AbortOptions): Promise<void> {
    const { state, consensus } = this.#parts
    const claimant = rootClaimant(root.cid)
    for (let at = 0; at < shards.length; at += batchLimits.changes) {
      const some = shards.slice(at, at + batchLimits.changes).map(async (shard) => {
        const claimed = await state.claims(shard.cid)
        const own = claimOf(claimed, claimant)
        const wanted = claimOfRoot(root, own ?? claimOf(claimed, OPERATORS) ?? shard)
        const hasCopies =
          own?.replicationFactorMin === wanted.replicationFactorMin &&
          own.replicationFactorMax === wanted.replicationFactorMax
        return (replaces === undefined ? hasCopies : !claimOf(claimed, replaces)) ? [] : [encodePin(wanted)]
      })
      const records = (await Promise.all(some)).flat()
      // The root may have been removed meanwhile, and its shards must not come back.
      if (records.length > 0 && (await this.isPinned(root.cid)))
        await consensus.logPins(records, { ...call, claimant, replaces })
    }
  }
}

/** The claim of a root on one of its shards. It has no expiry, because it ends with the root. The parts that IPFS Cluster has made keep their copies. */
export function claimOfRoot(root: Pin, shard: Pin): Pin {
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
