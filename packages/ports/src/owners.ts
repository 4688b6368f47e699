/** Interfaces for managing owners, their limits and their claims (decision 0068). */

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
import type { IpfsBlock } from '@quorate/ipfs'
import type { PageOptions, PinsetChange, ReadConsistency, RemovalOptions, UploadMerge, WarnOptions } from './pins.ts'
import type { TrashEntry } from './trash.ts'

/**
 * Creates, changes and removes owners. Calls reject with the `ApiError` `owner-not-found`, `owner-exists` or
 * `owner-in-use`.
 */
export interface OwnersApi {
  /** Yields the owners in batches, sorted by name. */
  list(call?: AbortOptions): AsyncIterable<readonly Owner[]>
  get(name: string, call?: AbortOptions): Promise<Owner>
  create(name: string, limits: OwnerLimits, call?: AbortOptions): Promise<Owner>
  /** Changes an owner's limits. Nothing is removed if the owner already exceeds the new limits. */
  set(name: string, changes: OwnerChanges, call?: AbortOptions): Promise<Owner>
  /** Removes an owner and revokes its tokens. Fails while the owner still has content or IPNS names. */
  remove(name: string, call?: OwnerRemovalOptions): Promise<void>
  /**
   * Tells all members to delete blocks that an owner uploaded but never claimed. Blocks that a pin or a trash entry
   * needs are kept.
   *
   * @param blocks - the multihashes of the blocks, at most `MAX_DISCARDED_BLOCKS`
   * @returns false if no member was able to carry out the deletion
   */
  discard(blocks: readonly Uint8Array[], call?: AbortOptions): Promise<boolean>
}

export interface OwnerRemovalOptions extends AbortOptions {
  /** If true, the content in the owner's trash and the owner's unpinned uploads are deleted too. @default false */
  readonly purgeTrash?: boolean
}

/** Counts the blocks of an upload against an owner's quota. Disposing of it deletes the blocks that got no claim. */
export interface OwnedUpload extends Disposable {
  /** Must be awaited before each block is stored. */
  admit(block: IpfsBlock): Promise<void>
  /** Returns the size of a DAG that is complete on this peer. */
  measure(root: CidString): Promise<number>
  /**
   * Runs `claim`, which must commit a claim on all blocks that were admitted since the last call.
   *
   * @param isChange - whether it is a change of a tree. That commits only after the holders have pinned it, so unpinned
   *   blocks may be deleted after any failure, even if the outcome is unknown
   */
  commit<T>(claim: () => Promise<T>, isChange: boolean): Promise<T>
}

/** One owner's view of a pinned CID. It reveals nothing about other claimants of the same CID. */
export interface OwnedPin {
  /**
   * The pin that results from merging only this owner's claims. Its allocations are taken from the cluster's pin, but
   * limited to the number of copies that the owner requested.
   */
  readonly pin: Pin
  /**
   * `pending` means that the leader still has to fetch the content and measure its size. `failed` means that this did
   * not succeed. In both states, the claim is not yet part of the pinset.
   */
  readonly state: 'pending' | 'failed' | 'pinned'
  /** The measured size of the content, with each distinct block counted once. 0 unless the state is `pinned`. */
  readonly bytes: number
  /** The reason for the state `failed`. Empty in the other states. */
  readonly error: string
}

export interface OwnerRequest extends PinRequest {
  /**
   * The size of the content, if a member has already measured it. If it is omitted, the pin starts as pending, unless
   * the owner already has that content.
   */
  readonly bytes?: number | undefined
  /**
   * The peers that have already received the uploaded blocks. They are preferred when the pin is allocated, like
   * `userAllocations` in a pin of the operators.
   */
  readonly placed?: readonly PeerIdString[] | undefined
  /**
   * True for blocks that the owner has stored without pinning them. They count towards the quota until the claim
   * expires, and do not appear in any list of pins. Such a request must have `bytes` and an expiry time.
   */
  readonly isUnpinned?: boolean | undefined
  /**
   * Another pin of the owner, which the new pin replaces. The old pin stays listed while the new pin is pending or has
   * failed, and its content is kept until the new pin has its copies. While the new pin is pending, the owner may
   * exceed `maxPins` by one.
   */
  readonly replaces?: CidString | undefined
  /** Set if the request comes from an upload. It cannot be combined with `replaces` or `isUnpinned`. */
  readonly upload?: UploadMerge | undefined
}

/**
 * A change to one of an owner's pins. `index` is the index of the log entry that made the change. `change` contains the
 * owner's own view of the pin, and never has `claims`.
 */
export interface OwnedChange {
  readonly change: PinsetChange
  readonly index: number
}

/**
 * Reads and changes the claims of owners. An owner's limits are enforced when the log entry is applied, and a claim
 * that exceeds them fails with the `ApiError` `over-quota`. A write resolves once reads on this peer reflect it. On a
 * client, the calls are forwarded to a server.
 */
export interface OwnerClaims {
  /**
   * Returns the owner's pin for a CID. Undefined if the owner has neither pinned the CID nor has it as a version of a
   * name.
   */
  get(owner: string, cid: CidString, call?: AbortOptions): Promise<OwnedPin | undefined>
  /**
   * Yields the owner's pins in batches, ordered by the bytes of their CIDs. The cost does not depend on how many claims
   * others have.
   */
  pages(
    owner: string,
    call?: PageOptions & { readonly consistency?: ReadConsistency }
  ): AsyncIterable<readonly OwnedPin[]>
  /**
   * Validates, allocates and commits pins for an owner. The owner's `maxCopies` is applied, and requests with
   * `userAllocations` are refused. `pinUpdate` and `stated` refer to the owner's own pins, not to those of other
   * claimants.
   *
   * @returns the result for each request, in the order of the requests
   */
  claim(owner: string, requests: readonly OwnerRequest[], call?: WarnOptions): Promise<readonly (OwnedPin | Error)[]>
  /**
   * Removes the owner's pin of a CID, and any of the owner's versions with that CID, and moves them to the owner's
   * trash.
   *
   * @returns the owner's pin as it was before the removal
   * @throws {PinNotFoundError} if the owner has no such pin
   */
  release(owner: string, cid: CidString, call?: RemovalOptions): Promise<Pin>
  /**
   * `trashed`, `restore` and `purge` work like `list`, `restore` and `purge` of `TrashApi`, on the owner's own trash.
   * Content in the trash counts towards the owner's quota.
   */
  trashed(owner: string, selection: TrashSelection, call?: PageOptions): AsyncIterable<readonly TrashEntry[]>
  restore(owner: string, selection: TrashSelection, call?: AbortOptions): AsyncIterable<readonly TrashOutcome[]>
  purge(owner: string, selection: TrashSelection, call?: AbortOptions): AsyncIterable<readonly TrashEntry[]>
  /**
   * Streams the changes to the owner's pins until the signal aborts. It starts after the log index `after`, or with the
   * next change if `after` is undefined. A reader that falls too far behind gets a `restored` change in place of the
   * changes that it missed.
   */
  changes(owner: string, after: number | undefined, signal: AbortSignal): AsyncIterable<readonly OwnedChange[]>
}

/**
 * The result of fetching and measuring a pending pin. `sharedBytes` is the part of `bytes` that the content shares with
 * the pin that it replaces.
 */
export type Measurement = { readonly bytes: number; readonly sharedBytes?: number } | { readonly error: string }

/**
 * Gives a server access to the owners' pending pins, whose content still has to be fetched and measured.
 * `service/src/features/owners/fetch-worker.ts` processes them.
 */
export interface PendingClaims {
  /** Returns the owners that have pending pins, from memory. */
  owners(): readonly string[]
  /** Returns up to `limit` pending pins of an owner, without reading the owner's other claims. */
  of(owner: string, limit: number, call?: AbortOptions): Promise<readonly Pin[]>
  /**
   * Records the result for a pending pin, which becomes `pinned` or `failed`. It also fails if the measured size
   * exceeds the quota. Nothing happens if the owner has changed or removed the pin in the meantime.
   */
  settle(owner: string, pin: Pin, result: Measurement, call?: AbortOptions): Promise<void>
  /** Returns the CID of the older pin that the pending pin `cid` is going to replace, if any. */
  replacedBy(owner: string, cid: CidString): Promise<CidString | undefined>
  /**
   * Calls `listener` whenever a pending pin is added, changed or removed.
   *
   * @returns a function that removes the listener
   */
  onChange(listener: (owner: string, cid: CidString) => void): () => void
}
