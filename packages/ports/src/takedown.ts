/** Content that is denied or erased (decision 0069). A denial is about one block, whatever the version and codec of its CID. */

import type { AbortOptions } from '@quorate/base'
import type { CidString, Denial, ErasureReport, SearchReport, Variants } from '@quorate/client/api'
import type { PinRoot } from '@quorate/ipfs'
import type { DenyList } from '@quorate/ipfs/dag'

export type DenialRequest = Pick<Denial, 'cid' | 'path' | 'reason' | 'by'>

/** What every member knows of a denial, also one that only stores. */
export interface DeniedBlock {
  readonly cid: CidString
  /** The log index of the last command that has erased it; 0 if it is only denied. Each peer erases again when it grows. */
  readonly erasedIndex: number
}

/** The replicated list. A client asks a server, except for `blocks`. A write resolves once this peer refuses or serves the content. */
export interface Denials {
  /** False from the start of the peer until it has the list of its cluster. It must serve no content meanwhile. `watch` reports the change. */
  isKnown(): boolean
  /** From memory. The same array until the list changes. */
  blocks(): readonly DeniedBlock[]
  /** @returns stops the calls */
  watch(listener: () => void): () => void
  /** The oldest first. */
  list(call?: AbortOptions): AsyncIterable<readonly Denial[]>
  /** Replaces the reason of an existing denial, which stays erased if it is. @throws {ApiError} `not-ready` while a server is too old */
  add(request: DenialRequest, call?: AbortOptions): Promise<Denial>
  /** @throws {ApiError} `denial-not-found` */
  remove(cid: CidString, call?: AbortOptions): Promise<Denial>
}

export interface HashOptions extends AbortOptions {
  /** How long the content may be read to compute its variants. */
  readonly hashTimeoutMs?: number | undefined
}

/** `add` and `remove` cover the variants of a CID too. */
export interface DenialsApi extends Denials {
  /** @param call - `confirm` is called before the variants are denied. It throws if the caller has lost its right */
  add(request: DenialRequest, call?: HashOptions & Pick<EraseOptions, 'confirm'>): Promise<Denial>
  /** Those that can be computed now, and those that the list has. */
  variants(cid: CidString, call?: HashOptions): Promise<Variants>
  /** The same as the last line. While that takes long, lines with `working` come first. */
  reportVariants(cid: CidString, call: HashOptions & { readonly signal: AbortSignal }): AsyncIterable<Variants>
  /** The CID at the end of a path, also if a block on the way is denied. For a removal, the latest denial that was made with this path. */
  find(path: string, purpose: 'add' | 'remove', call?: AbortOptions): Promise<CidString>
}

/** What this peer refuses: the replicated list, and the rules of its denylist files. */
export interface CurrentDenyList {
  /** The same object until something changes. */
  get(): DenyList
  /** The listener is called at once when `get` has a new list. @returns stops the calls */
  watch(listener: () => void): () => void
}

/** One step of the search of one peer. */
export interface SearchProgress {
  /** Since the last step: roots that contain the block. One that only the IPFS node has pinned may have no claim. */
  readonly found: readonly CidString[]
  readonly searched: number
  readonly total: number
}

/** Searches the pins of this peer and of its IPFS node, and the entries of all trashes, in the blocks that the node has. Yields at least every second. */
export type LocalSearch = (cid: CidString, call?: AbortOptions) => AsyncIterable<SearchProgress>

/** The parts of a search that need the replicated state. A client asks a server. */
export interface ServerSearch {
  /** The roots of the entries of all trashes, and of the pins of owners that are pending or have failed. */
  unlisted(call: AbortOptions): AsyncIterable<readonly PinRoot[]>
  /** See `TakedownApi.search`. @param here - the search of this peer */
  everywhere(cid: CidString, here: LocalSearch, call?: AbortOptions): AsyncIterable<SearchReport>
  /** Only a server has it. */
  answerClients?(here: LocalSearch): void
}

/** A page of the blocks below an erased one. */
export interface ErasedBlocks {
  /** 0 if it is not erased. */
  readonly erasedIndex: number
  /** Whether the pages have all blocks. */
  readonly isComplete: boolean
  /** The bytes of their CIDs. */
  readonly blocks: readonly Uint8Array[]
}

export interface ErasureEnd {
  readonly isComplete: boolean
  /** It fails unless the block is erased already. */
  readonly isRepeat: boolean
  /** The shards of an upload that was refused for the block. The claims of the upload end too. */
  readonly shards: readonly CidString[]
}

/** What an upload or a restore has left that was refused for a block. */
export interface RefusedUpload {
  readonly cid: CidString
  /** They match the CID. */
  readonly bytes?: Uint8Array | undefined
  readonly shards?: readonly CidString[] | undefined
}

/** The steps of an erasure in the log. A client asks a server. `roots` contain the block. A call takes at most 1024 of them, or of blocks. */
export interface ErasureLog {
  /** Denies the block. An empty reason keeps the present one. @throws {ApiError} `pin-protected` */
  begin(request: DenialRequest, roots: readonly CidString[], call: AbortOptions): Promise<void>
  addBlocks(cid: CidString, blocks: readonly Uint8Array[], call: AbortOptions): Promise<void>
  /**
   * Ends all claims on the roots, and on the sharded content that has one of them as a shard. Each peer then wipes.
   *
   * @returns the new `erasedIndex`
   * @throws {ApiError} `pin-protected`, or `denial-not-found`
   */
  end(cid: CidString, roots: readonly CidString[], how: ErasureEnd, call: AbortOptions): Promise<number>
  /** Yields at least one page. */
  listed(cid: CidString, call: AbortOptions): AsyncIterable<ErasedBlocks>
}

export interface EraseOptions extends HashOptions {
  /** Are erased too, in place of the computed ones. */
  readonly variants?: readonly CidString[] | undefined
  /** Is called after the search, before anything changes. It throws if the caller has lost its right. */
  readonly confirm?: () => Promise<void>
  /** Erase even if no copy of a protected pin could be searched. @default false */
  readonly allowUnsearched?: boolean | undefined
}

export interface TakedownApi {
  /** Asks every member which of its pins and removed pins contain a block. */
  search(cid: CidString, call?: AbortOptions): AsyncIterable<SearchReport>
  /**
   * Denies the block and its variants, removes the claims on all that contains one, and waits for the peers that are up. It can be repeated.
   *
   * @throws {ApiError} `pin-protected`, before anything has changed
   */
  erase(request: DenialRequest, call?: EraseOptions): AsyncIterable<ErasureReport>
}
