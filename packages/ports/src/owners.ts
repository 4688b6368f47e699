/** Other people who use the cluster: their limits, and their claims (decision 0068). */

import type { AbortOptions } from '@quorate/base'
import type {
  CidString,
  Owner,
  OwnerChanges,
  OwnerLimits,
  PeerIdString,
  Pin,
  PinRequest,
  TrashOutcome,
  TrashSelection
} from '@quorate/client/api'
import type { PageOptions, PinsetChange, ReadConsistency, RemovalOptions, WarnOptions } from './pins.ts'
import type { TrashEntry } from './trash.ts'

/** Calls reject with an `ApiError`: `owner-not-found`, `owner-exists`, `owner-in-use`, or `not-ready` while a server is too old. */
export interface OwnersApi {
  /** Sorted by name, many at a time. */
  list(call?: AbortOptions): AsyncIterable<readonly Owner[]>
  get(name: string, call?: AbortOptions): Promise<Owner>
  create(name: string, limits: OwnerLimits, call?: AbortOptions): Promise<Owner>
  /** Removes nothing, even if the owner has more than the new limits allow. */
  set(name: string, changes: OwnerChanges, call?: AbortOptions): Promise<Owner>
  /** Fails while the owner has content or names. Also ends its tokens. */
  remove(name: string, call?: OwnerRemovalOptions): Promise<void>
  /**
   * Lets all members delete blocks that an owner has sent and not claimed, unless a pin or a trash needs them.
   *
   * @param blocks - their multihashes, at most `MAX_DISCARDED_BLOCKS`
   * @returns false if no member could delete
   */
  discard(blocks: readonly Uint8Array[], call?: AbortOptions): Promise<boolean>
}

export interface OwnerRemovalOptions extends AbortOptions {
  /** Also deletes the content that the owner's trash keeps, and its uploads without a pin. @default false */
  readonly purgeTrash?: boolean
}

/** What one owner has of a CID. It says nothing of other holders. */
export interface OwnedPin {
  /** The owner's own claims, merged. Its allocations are those of the cluster's pin, but no more than the owner has asked for. */
  readonly pin: Pin
  /** `pending`: the leader has yet to fetch and measure it. `failed`: that has failed. Neither is in the pinset. */
  readonly state: 'pending' | 'failed' | 'pinned'
  /** The measured size of its distinct blocks. 0 unless it is pinned. */
  readonly bytes: number
  /** Why it has failed; otherwise empty. */
  readonly error: string
}

export interface OwnerRequest extends PinRequest {
  /** The size that a member has measured. Without it the pin is pending, unless the owner has that content already. */
  readonly bytes?: number | undefined
  /** The peers that a member has sent the blocks to. They are the first choice, as `userAllocations` are for the operators. */
  readonly placed?: readonly PeerIdString[] | undefined
  /** The owner has stored these blocks without a pin. They count until the claim expires, and are in no list. It needs `bytes` and an expiry. */
  readonly isUnpinned?: boolean | undefined
  /**
   * Another pin of the owner. It stays listed while this one is pending or has failed, and its content is kept until this one has its copies.
   * While this one is pending, the owner may have one pin more than `maxPins`.
   */
  readonly replaces?: CidString | undefined
}

/** `index`: of the log entry that made the change. The change has the owner's own pin, and no `claims`. */
export interface OwnedChange {
  readonly change: PinsetChange
  readonly index: number
}

/**
 * The claims of each owner. The log checks the limits, so a claim beyond them is the `ApiError` `over-quota`. A client asks a server.
 * A write resolves once this peer can read it.
 */
export interface OwnerClaims {
  /** @returns undefined unless the owner has a pin or a version of it */
  get(owner: string, cid: CidString, call?: AbortOptions): Promise<OwnedPin | undefined>
  /** In the order of the CIDs' bytes, many at a time. Its cost does not depend on the claims of others. */
  pages(
    owner: string,
    call?: PageOptions & { readonly consistency?: ReadConsistency }
  ): AsyncIterable<readonly OwnedPin[]>
  /**
   * Validates, allocates and commits. Applies `maxCopies`, and refuses `userAllocations`. `pinUpdate` and `stated` refer to the owner's own pins.
   *
   * @returns the result of each request, in their order
   */
  claim(owner: string, requests: readonly OwnerRequest[], call?: WarnOptions): Promise<readonly (OwnedPin | Error)[]>
  /** Ends the owner's pin and versions of a CID, into its trash. @returns the owner's pin as it was @throws {PinNotFoundError} */
  release(owner: string, cid: CidString, call?: RemovalOptions): Promise<Pin>
  /** These three are as in `TrashApi`. Content that the trash keeps counts for the quota. */
  trashed(owner: string, selection: TrashSelection, call?: PageOptions): AsyncIterable<readonly TrashEntry[]>
  restore(owner: string, selection: TrashSelection, call?: AbortOptions): AsyncIterable<readonly TrashOutcome[]>
  purge(owner: string, selection: TrashSelection, call?: AbortOptions): AsyncIterable<readonly TrashEntry[]>
  /** The changes of the owner's pins, from now on or after a log index, until the signal aborts. A slow reader gets `restored`. */
  changes(owner: string, after: number | undefined, signal: AbortSignal): AsyncIterable<readonly OwnedChange[]>
}

/** `sharedBytes`: the part of `bytes` that the replaced pin has too. */
export type Measurement = { readonly bytes: number; readonly sharedBytes?: number } | { readonly error: string }

/** The pins that wait to be measured, on a server. `features/owners/fetch-worker.ts` works through them. */
export interface PendingClaims {
  /** The owners that have some. Answers from memory. */
  owners(): readonly string[]
  /** Some of them, without reading the owner's other claims. */
  of(owner: string, limit: number, call?: AbortOptions): Promise<readonly Pin[]>
  /** Makes it pinned or failed, unless the owner has changed or removed it since. A size beyond the quota makes it failed. */
  settle(owner: string, pin: Pin, result: Measurement, call?: AbortOptions): Promise<void>
  /** The pin that a pending pin replaces. */
  replacedBy(owner: string, cid: CidString): Promise<CidString | undefined>
  /** @param listener - is called when a pending pin is added, changed or removed @returns stops the calls */
  onChange(listener: (owner: string, cid: CidString) => void): () => void
}
