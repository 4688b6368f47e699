/**
 * Commits the commands that change owners and their claims (`state/owners/owner-ops.ts`), and turns refusals into API
 * errors. Removing a single pin is not here, because it uses `logUnpin` of the consensus.
 */

import { type AbortOptions, pause } from '@quorate/base'
import {
  ApiError,
  ConsensusUnavailableError,
  checkPin,
  type OwnerChanges,
  type OwnerLimits,
  type Pin
} from '@quorate/client/api'
import type { Measurement, RemovalOptions, TrashEntry } from '@quorate/ports'
import { clusterClock, ownerIn } from '@quorate/rules'
import { errorOfOwner, keepsContent, keptContentError } from '../../cluster/consensus/owner-errors.ts'
import { purgeEntries } from '../../cluster/consensus/purge.ts'
import type { WriteOptions } from '../../cluster/consensus/raft-consensus.ts'
import type { Operation, OpResult } from '../../state/log/ops.ts'
import { type OwnedContent, ownClaim } from '../../state/owners/owned-content.ts'
import { MAX_ERROR_LENGTH, type NewClaim, type SweptLeftover } from '../../state/owners/owner-ops.ts'
import { ownerClaimant, successorOf } from '../../state/pins/claims.ts'
import { EMPTY_ROOT } from '../../state/trees/stored-tree.ts'
import type { Server } from './needs.ts'

/**
 * Maximum number of leftovers in one command. A leftover is content that its owner has stopped claiming but that
 * members may still store.
 */
const SWEPT_AT_ONCE = 1024

/** Adds `sharedBytes` to a claim that replaces a pin, which keeps the old pin as a superseded claim. */
const superseding = ({ sharedBytes = 0, ...claim }: NewClaim): NewClaim =>
  claim.replaces === undefined ? claim : { ...claim, sharedBytes }

export interface OwnerLogComponents extends Pick<Server, 'consensus' | 'state'> {
  /**
   * How long the removal of an owner waits for the members to delete the owner's content.
   *
   * @default 0
   */
  readonly sweepMs?: number
}

/**
 * Each writing method resolves once the change can be read on this peer. It can throw an `ApiError` with the code
 * `owner-not-found`.
 */
export class OwnerLog {
  readonly #parts: OwnerLogComponents

  constructor(components: OwnerLogComponents) {
    this.#parts = components
  }

  /**
   * Creates an owner.
   *
   * @throws {ApiError} `owner-exists`
   */
  async create(owner: string, limits: OwnerLimits, createdMs: number, call: WriteOptions = {}): Promise<void> {
    await this.#commit({ kind: 'owner-create', owner, limits, createdMs }, call)
    // Start counting the owner's leftovers. If this fails, the leader's sweeper does it a moment later.
    await this.sweep(owner, [], call.signal && { signal: call.signal }).catch(() => undefined)
    await this.count(owner, call).catch(() => undefined)
  }

  async set(owner: string, limits: OwnerChanges, call: WriteOptions = {}): Promise<void> {
    await this.#commit({ kind: 'owner-set', owner, limits }, call)
    await this.count(owner, call).catch(() => undefined)
  }

  /**
   * Starts to limit the records of an owner, if it has a quota. The leader's sweeper calls this for every owner, so a
   * failure only delays the limit.
   */
  async count(owner: string, { signal }: AbortOptions = {}): Promise<void> {
    const stored = this.#parts.state.owners.all.get(owner)
    if (stored?.quotaBytes && !stored.isBounded)
      await this.#commit({ kind: 'owner-count', owner }, { ...(signal && { signal }) })
  }

  /**
   * Removes an owner. Its trash entries and its uploads without a pin are removed first, in separate commands, because
   * there may be too many for one.
   *
   * @param call - with `purgeTrash`, those entries and uploads are removed even if they are still keeping content, and
   *   so are the removed files of the owner's tree. Files in the tree keep the owner, as its pins do
   * @throws {ApiError} `owner-in-use`
   */
  async remove(
    owner: string,
    { purgeTrash = false, ...call }: WriteOptions & { readonly purgeTrash?: boolean } = {}
  ): Promise<void> {
    const { consensus, state } = this.#parts
    const own = { ...(call.signal && { signal: call.signal }) }
    await consensus.readBarrier(own)
    const isIdle = (): boolean =>
      state.owners.all.get(owner)?.pins === 0 &&
      (state.trees().get(owner)?.current?.root ?? EMPTY_ROOT) === EMPTY_ROOT &&
      !state
        .names()
        .values()
        .some(({ label }) => ownerIn(label) === owner)
    const claimant = ownerClaimant(owner, 'upload')
    const isKept = (content: OwnedContent): boolean => {
      const upload = ownClaim(content, claimant)
      return (
        keepsContent(content.removed) ||
        (upload !== undefined && !clusterClock.hasPassed(upload.expireAtMs ?? Infinity))
      )
    }
    const tree = state.trees().get(owner)
    if (!purgeTrash && isIdle()) {
      // The default history is no promise, and counts no bytes.
      if (tree?.current?.outer !== undefined && tree.bytes > 0)
        throw keptContentError(owner, tree.current.outer, 'files')
      for await (const page of state.owners.contentPages(owner, own)) {
        const kept = page.find(isKept)
        if (kept !== undefined) throw keptContentError(owner, kept.cid, keepsContent(kept.removed) ? 'trash' : 'upload')
      }
    }
    for await (const all of state.owners.contentPages(owner, own)) {
      if (!isIdle()) break
      // Leave anything that the owner has added since the check above. The state machine then refuses to remove the
      // owner.
      const page = purgeTrash ? all : all.filter((content) => !isKept(content))
      await this.purge(
        owner,
        page.flatMap(({ removed }) => removed ?? []),
        own
      )
      const uploads = page.filter((content) => ownClaim(content, claimant) !== undefined)
      await consensus.logUnpins(
        uploads.map(({ cid }) => cid),
        { ...own, claimant }
      )
      // Release superseded claims now. Their successors are gone, so the leader would release them shortly anyway.
      for (const { cid, claims } of page)
        for (const claim of claims.filter(successorOf))
          await consensus.logUnpins([cid], { ...own, claimant: claim.claimant })
    }
    // This is refused if the owner has changed its tree since the checks above.
    if (tree !== undefined && isIdle())
      await consensus.commit({ kind: 'tree-remove', tree: owner, revision: tree.revision }, own)
    if (isIdle()) await this.#forgetLeftovers(owner, own)
    await this.#commit({ kind: 'owner-remove', owner }, call)
  }

  async #forgetLeftovers(owner: string, call: AbortOptions): Promise<void> {
    const { state, sweepMs = 0 } = this.#parts
    const endMs = performance.now() + sweepMs
    while (state.owners.all.get(owner)?.abandoned && performance.now() < endMs && (await pause(50, call.signal)));
    if (!state.owners.all.get(owner)?.leftovers) return
    for await (const page of state.owners.contentPages(owner, call)) {
      const swept = page.flatMap(({ cid, left }) => (left ? { cid, index: left.index, remains: false } : []))
      if (swept.length > 0) await this.sweep(owner, swept, call)
    }
  }

  /**
   * Records which leftovers the members have deleted. The first call for an owner also starts the counting of its
   * leftovers, so a call with an empty list is useful too.
   */
  async sweep(owner: string, swept: readonly SweptLeftover[], call: AbortOptions = {}): Promise<void> {
    for (let at = 0; at === 0 || at < swept.length; at += SWEPT_AT_ONCE)
      await this.#commit({ kind: 'owner-sweep', owner, swept: swept.slice(at, at + SWEPT_AT_ONCE) }, call)
  }

  /**
   * Commits claims in a single command. There must be at most `batchLimits.changes` of them, and they must fit into one
   * log entry.
   *
   * @param call - with `isUnlimited`, the quota and `maxPins` are not checked
   * @returns for each claim, in order, the reason why it was refused, or undefined if it is now pinned or pending
   */
  async claim(
    owner: string,
    claims: readonly NewClaim[],
    { isUnlimited = false, ...call }: WriteOptions & RemovalOptions & { readonly isUnlimited?: boolean } = {}
  ): Promise<readonly (Error | undefined)[]> {
    for (const { pin } of claims) checkPin(pin)
    const removal = this.#parts.consensus.removal({ by: call.by ?? 'replacement' })
    const result = await this.#commit(
      { kind: 'owner-claim', owner, claims: claims.map(superseding), isUnlimited, removal },
      call
    )
    if (!result.ok || result.kind !== 'claims')
      throw new ConsensusUnavailableError('the pins were committed, but their results are no longer stored')
    const errors: (Error | undefined)[] = claims.map(() => undefined)
    for (const refused of result.refusals) errors[refused.at] = errorOfOwner(refused) ?? new Error(refused.message)
    return errors
  }

  /**
   * Marks a pending pin as pinned or failed. Does nothing if the owner has changed or removed the pin in the meantime.
   *
   * @param pin - the pending pin, with the allocations that it should get
   * @throws {ApiError} `rate-limited` if the pin must stay pending until earlier replacements have finished
   */
  async settle(owner: string, pin: Pin, result: Measurement, call: AbortOptions = {}): Promise<void> {
    const replaces = (await this.#parts.state.owners.content(owner, pin.cid))?.request?.replaces
    const claim = superseding({ pin, replaces, ...('bytes' in result && result) })
    const error = 'error' in result ? result.error.slice(0, MAX_ERROR_LENGTH).toWellFormed() : ''
    const removal = this.#parts.consensus.removal({ by: 'replacement' })
    const { result: outcome } = await this.#parts.consensus.commit(
      { kind: 'owner-settle', owner, claim, error, removal },
      call
    )
    if (!outcome.ok && outcome.code === 'REPLACEMENTS_WAITING') throw new ApiError('rate-limited', outcome.message)
  }

  /**
   * Deletes entries from the owner's trash, so that their content is not kept any longer. An entry is skipped if a
   * newer removal of the same CID has replaced it.
   */
  async purge(owner: string, removed: readonly TrashEntry[], call: AbortOptions = {}): Promise<void> {
    await purgeEntries(this.#parts.consensus, removed, call, owner)
  }

  async #commit(operation: Operation, call: WriteOptions): Promise<OpResult> {
    const { result } = await this.#parts.consensus.commit(operation, call)
    if (result.ok || result.code === 'RESULT_GONE') return result
    throw errorOfOwner(result) ?? new ApiError('bad-request', result.message)
  }
}
