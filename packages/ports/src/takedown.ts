/**
 * Interfaces for denying and erasing content (decision 0069). The cluster refuses to serve *denied* content, and also
 * deletes *erased* content from the peers. A denial applies to one block, regardless of the version and codec of its
 * CID.
 *
 * The *variants* of a CID are the other CIDs that the same file or folder gets when it is added with other options.
 */

import type { AbortOptions } from '@quorate/base'
import type { CidString, Denial, ErasureReport, SearchReport, TreeEntry, Variants } from '@quorate/client/api'
import type { PinRoot } from '@quorate/ipfs'
import type { DenyList } from '@quorate/ipfs/dag'

export type DenialRequest = Pick<Denial, 'cid' | 'path' | 'reason' | 'by'>

/** The part of a denial that every member receives, including storing members. */
export interface DeniedBlock {
  readonly cid: CidString
  /**
   * The log index of the latest erasure of the block, or 0 if the block is only denied. Each peer repeats the erasure
   * whenever this index increases.
   */
  readonly erasedIndex: number
}

/**
 * The replicated list of denied blocks. A write resolves once this peer enforces the change. On a client, `blocks` is
 * answered locally, and `list`, `add` and `remove` are forwarded to a server.
 */
export interface Denials {
  /**
   * Whether this peer has received its cluster's list since it started. Until then it must not serve any content. The
   * listeners of `watch` are called when this becomes true.
   */
  isKnown(): boolean
  /** Returns the denied blocks, from memory. It returns the same array object until the list changes. */
  blocks(): readonly DeniedBlock[]
  /**
   * Calls `listener` whenever the list changes.
   *
   * @returns a function that removes the listener
   */
  watch(listener: () => void): () => void
  /** Yields the denials in batches, oldest first. */
  list(call?: AbortOptions): AsyncIterable<readonly Denial[]>
  /** Denies a block. If it is already denied, the reason is replaced, and an erased block stays erased. */
  add(request: DenialRequest, call?: AbortOptions): Promise<Denial>
  /**
   * Removes a denial.
   *
   * @throws {ApiError} `denial-not-found` if the block is not denied
   */
  remove(cid: CidString, call?: AbortOptions): Promise<Denial>
}

export interface HashOptions extends AbortOptions {
  /** Time limit for reading the content in order to compute its variants. */
  readonly hashTimeoutMs?: number | undefined
}

/**
 * The operations on denials that the HTTP endpoints call. Here, `add` and `remove` also apply to the variants of the
 * CID.
 */
export interface DenialsApi extends Denials {
  /**
   * Denies a block immediately, and then computes and denies its variants.
   *
   * @param call - `confirm` is called before the variants are denied. It throws if the caller has lost its permission
   *   in the meantime
   */
  add(request: DenialRequest, call?: HashOptions & Pick<EraseOptions, 'confirm'>): Promise<Denial>
  /**
   * Returns the variants of a CID: those that can be computed from the content now, and those that the list of denials
   * already records.
   */
  variants(cid: CidString, call?: HashOptions): Promise<Variants>
  /**
   * Streams the result of `variants` as its last item. If the computation takes long, keep-alive items with `working`
   * set come first.
   */
  reportVariants(cid: CidString, call: HashOptions & { readonly signal: AbortSignal }): AsyncIterable<Variants>
  /**
   * Resolves a path to the CID to deny or allow, even if a block along the path is denied. For the purpose `remove`, it
   * returns the CID of the latest denial that was made with this path, if there is one.
   */
  find(path: string, purpose: 'add' | 'remove', call?: AbortOptions): Promise<CidString>
}

/**
 * Provides the deny list that this peer enforces. It combines the replicated denials with the rules in the peer's own
 * denylist files.
 */
export interface CurrentDenyList {
  /** Returns the current list. It returns the same object until the list changes. */
  get(): DenyList
  /**
   * Calls `listener` as soon as `get` returns a new list.
   *
   * @returns a function that removes the listener
   */
  watch(listener: () => void): () => void
}

/** A progress report from one peer's search for the pins that contain a block. */
export interface SearchProgress {
  /**
   * The roots that were found to contain the block since the previous report. A root that is pinned only in the IPFS
   * node may have no claim in the cluster.
   */
  readonly found: readonly CidString[]
  /** The entries of trees that were found to contain the block since the previous report. */
  readonly files?: readonly TreeEntry[] | undefined
  readonly searched: number
  readonly total: number
}

/**
 * Searches this peer for the roots whose DAGs contain a block. It checks this peer's pins, its IPFS node's own pins,
 * and the entries of every trash, and reads only blocks that the node already has. It yields a progress report at least
 * once a second.
 */
export type LocalSearch = (cid: CidString, call?: AbortOptions) => AsyncIterable<SearchProgress>

/**
 * The parts of a search for a block that need the replicated state. On a client, the calls are forwarded to a server.
 */
export interface ServerSearch {
  /**
   * Yields the roots to search that are not in the pinset: the entries of every trash, and the owners' pins that are
   * pending or have failed.
   */
  unlisted(call: AbortOptions): AsyncIterable<readonly PinRoot[]>
  /**
   * Runs the search on all members. See `TakedownApi.search`.
   *
   * @param here - runs the search on this peer
   */
  everywhere(cid: CidString, here: LocalSearch, call?: AbortOptions): AsyncIterable<SearchReport>
  /** Registers the RPC handlers through which clients use this interface. Only a server has this method. */
  answerClients?(here: LocalSearch): void
}

/** One page of the list of blocks below an erased block. */
export interface ErasedBlocks {
  /** The log index of the latest erasure, or 0 if the block is not erased. */
  readonly erasedIndex: number
  /** Whether the pages together list every block of the erased DAG. */
  readonly isComplete: boolean
  /** The binary CIDs of the blocks on this page. */
  readonly blocks: readonly Uint8Array[]
}

/** The options of `ErasureLog.end`. `isComplete` says whether every block of the DAG has been listed. */
export interface ErasureEnd {
  readonly isComplete: boolean
  /** True if this repeats an earlier erasure. The call then fails unless the block is already erased. */
  readonly isRepeat: boolean
  /**
   * The shards of an upload that was refused because it contained the block. The upload's claims on these shards are
   * removed too.
   */
  readonly shards: readonly CidString[]
}

/** What remains of an upload or a restore that was refused because it contained the denied block `cid`. */
export interface RefusedUpload {
  readonly cid: CidString
  /** The content of the block, if available. It has been verified against the CID. */
  readonly bytes?: Uint8Array | undefined
  readonly shards?: readonly CidString[] | undefined
}

/**
 * Records the steps of an erasure in the replicated log. `roots` are the roots whose DAGs contain the erased block. One
 * call takes at most 1024 roots or blocks. On a client, the calls are forwarded to a server.
 */
export interface ErasureLog {
  /**
   * Starts an erasure by denying the block. If the block is already denied and the new reason is empty, the existing
   * reason is kept.
   *
   * @throws {ApiError} `pin-protected` if one of the roots is protected
   */
  begin(request: DenialRequest, roots: readonly CidString[], call: AbortOptions): Promise<void>
  addBlocks(cid: CidString, blocks: readonly Uint8Array[], call: AbortOptions): Promise<void>
  /**
   * Removes all claims on the roots, and on any sharded content that has one of the roots as a shard. Each peer then
   * deletes the erased blocks.
   *
   * @returns the new `erasedIndex`
   * @throws {ApiError} `pin-protected` or `denial-not-found`
   */
  end(cid: CidString, roots: readonly CidString[], how: ErasureEnd, call: AbortOptions): Promise<number>
  /**
   * Yields the recorded list of blocks below an erased block. It always yields at least one page, which may be empty.
   */
  listed(cid: CidString, call: AbortOptions): AsyncIterable<ErasedBlocks>
}

export interface EraseOptions extends HashOptions {
  /** The variants to erase along with the block. If this is set, no variants are computed. */
  readonly variants?: readonly CidString[] | undefined
  /**
   * Called after the search and before anything is changed. It throws if the caller has lost its permission in the
   * meantime.
   */
  readonly confirm?: () => Promise<void>
  /**
   * If true, the erasure proceeds even if there is a protected pin of which no copy could be searched.
   *
   * @default false
   */
  readonly allowUnsearched?: boolean | undefined
}

export interface TakedownApi {
  /** Asks every member which of its pins and removed pins contain a block. */
  search(cid: CidString, call?: AbortOptions): AsyncIterable<SearchReport>
  /**
   * Erases a block. It denies the block and its variants, removes the claims on every pin that contains any of them,
   * and waits for the running peers to delete the content. It is safe to repeat.
   *
   * @throws {ApiError} `pin-protected` if a protected pin contains the block. Nothing has been changed in that case
   */
  erase(request: DenialRequest, call?: EraseOptions): AsyncIterable<ErasureReport>
}
