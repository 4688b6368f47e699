/** The operations that only the embedded node has, and what it needs from the program that embeds it. */

import type { AbortOptions, WorkerStatus } from '@quorate/base'
import type { CID } from 'multiformats/cid'
import type { DenyList } from '../deny/deny-list.ts'
import type { NetworkFeatures } from '../network-features.ts'
import type { CidString, PeerIdString, PinMode, PinRoot } from '../types.ts'
import type { LeaseFeatures } from './leases.ts'
import type { PrivacyFeatures, StoredReadOptions } from './privacy.ts'
import type { AnnounceStatus, PublicStatus } from './public-status.ts'
import type { BlockRemoval, BlockSearch, Discard, SearchTarget, WipeOptions, WipeResult } from './removal.ts'
import type { LinkCounts } from './sizes.ts'

/** The program that embeds the IPFS node. It knows which pins the node should have. */
export interface Embedder {
  /**
   * Compares the pins that the node should have with the pins that it has. The node calls this before it deletes
   * blocks.
   *
   * @param lacking - returns, for each pin, whether the node may store some of its blocks without having the pin
   * @returns the pins for which `lacking` is true and whose blocks must be kept, page by page
   * @throws if the embedder does not know which pins the node should have
   */
  missingPins(
    lacking: (pins: readonly PinRoot[]) => Promise<readonly boolean[]>,
    signal: AbortSignal
  ): AsyncIterable<readonly PinRoot[]>
  /** Called when the node may have lost pins. */
  onPinsLost(): void
  /**
   * Called if the repository is still nearly full after a garbage collection. The embedder may unpin content that it
   * can do without, and the node then collects again.
   *
   * @param isRepeat - whether this collection has followed an earlier answer of `true`
   * @returns whether the node should collect again
   */
  makeRoom?(signal: AbortSignal, isRepeat: boolean): Promise<boolean>
  /**
   * Called before the node grants a lease, unless the embedder has not yet seen an empty list of leases since the last
   * call. The embedder must end the leases. Without this method, the node grants none.
   *
   * @returns the text for `StoredLease.pinnedFor`
   */
  onLease?(): Promise<string>
  /**
   * Whether strangers may be asked for a block that a read needs. The node repeats the question while the answer is no.
   *
   * @default always
   */
  mayReveal?(cid: CidString, signal: AbortSignal): Promise<boolean>
}

/** Operations that only the embedded node supports. */
export interface EmbeddedFeatures {
  readonly network?: NetworkFeatures
  readonly leases?: LeaseFeatures
  readonly privacy?: PrivacyFeatures
  /** Counts the stored blocks. This reads the whole index. */
  countBlocks?(options?: AbortOptions): Promise<number>
  /** Returns the state of each configured disk. */
  disks?(options?: AbortOptions): Promise<readonly DiskStatus[]>
  /**
   * Replaces the list of disks.
   *
   * @throws {IpfsRequestError} if the new list omits a disk that still has content. Nothing is changed in that case.
   */
  setDisks?(disks: readonly DiskInit[], options?: AbortOptions): Promise<void>
  /**
   * Moves the node to the public or the private network. A running node restarts, which ends its connections and its
   * running calls. New calls wait. Resolves when no node runs in the other network any more, and never rejects.
   */
  setNetwork?(network: 'public' | 'private'): Promise<void>
  /**
   * Replaces the list of denied content. The new list applies to all later calls, and stays in effect if the node's
   * thread restarts.
   */
  setDenyList?(list: DenyList): void
  /**
   * Whether a block is stored on this node. The block is not read. Resolves to false if the answer cannot be
   * determined.
   */
  hasStored?(cid: CID, options?: StoredReadOptions): Promise<boolean>
  /**
   * Returns each requested block that is stored intact on this node, in the order of `cids`. Neighbouring blocks may
   * share a buffer. For a block that is undefined in the result, the caller should fall back to `getBlock`.
   */
  readStored(cids: readonly CID[], options?: StoredReadOptions): Promise<readonly (Uint8Array | undefined)[]>
  /**
   * Requests blocks from one connected source. Yields the blocks that the source has, each with its position in `cids`.
   * The blocks are neither verified nor stored.
   *
   * @throws {IpfsRequestError} if the source is not connected, or is not an embedded node
   */
  readFrom?(
    node: PeerIdString,
    cids: readonly CID[],
    options?: StoredReadOptions
  ): AsyncIterable<{ at: number; bytes: Uint8Array }>
  /**
   * Deletes the given blocks, except for any that garbage collection would keep, and returns the outcome for each
   * block. Like a collection, it walks all pins.
   *
   * @throws {IpfsRequestError} in the same cases in which `repoGc` refuses to run
   */
  removeBlocks?(cids: readonly CidString[], options?: AbortOptions): Promise<readonly BlockRemoval[]>
  /**
   * Deletes the blocks of specific content, except for any that garbage collection would keep, and frees their space.
   * It walks all pins, and has no built-in timeout.
   *
   * @returns the positions in `content.roots` of the roots that were kept only because an upload or an unfinished pin
   *   is using them, or for a pin that has ended during the call
   * @throws {IpfsRequestError} in the same cases in which `repoGc` refuses to run
   */
  discard?(content: Discard, options?: AbortOptions): Promise<readonly number[]>
  /**
   * Protects content that was stored without a pin from `discard`. The protection lasts until the process exits, and
   * covers the 50,000 most recent roots.
   */
  spare?(root: PinRoot): void
  /**
   * Deletes the given blocks, except for any that garbage collection would keep. It then rewrites every pack file that
   * still contains bytes of a deleted listed block. The result is durable when the promise resolves. It walks all pins,
   * and has no built-in timeout.
   *
   * @param blocks - the multihashes of the blocks, page by page. There may be millions.
   * @throws {IpfsRequestError} in the same cases in which `repoGc` refuses to run, and also if a disk is missing or a
   *   pack cannot be rewritten. Repeating the call completes the work.
   */
  wipe?(blocks: AsyncIterable<readonly Uint8Array[]>, options: WipeOptions): Promise<WipeResult>
  /**
   * Opens a search for the pins that contain a block. The search runs in the node's thread, and does not read leaves.
   * Its `among` throws while the node has not confirmed that its index agrees with the stored blocks.
   */
  openSearch?(block: SearchTarget): Promise<BlockSearch>
  /** Lists all blocks of this node, as CIDs with the codec `raw`. */
  listBlocks?(options?: AbortOptions): AsyncIterable<{ cid: CidString }>
  /**
   * Whether the node has had to rebuild a lost index since it started. If so, it has lost its list of pins, but finds
   * their content again on disk.
   */
  hasLostIndex?(options?: AbortOptions): Promise<boolean>
  /** Resolves to undefined unless `root` is pinned, and the node has a usable table of reference counts for it. */
  linkCounts?(root: CidString, nodes: readonly CidString[], options?: AbortOptions): Promise<LinkCounts | undefined>
  /** Like `pinLsCid`, for many CIDs in one call. */
  pinLsMany(cids: readonly CidString[], options?: AbortOptions): Promise<readonly (PinMode | undefined)[]>
  /**
   * Pins many small DAGs recursively, with the same guarantees as `pin`. It asks only the sources, asks them only once,
   * and returns within seconds. The outcome is undefined for a DAG that it has not pinned, for example because the DAG
   * is large or a block is missing. It is `fetched` if every block was fetched or read, and `pinned` otherwise.
   *
   * @param options - `arePrivate` has `IpfsPinOptions.isPrivate` for each CID
   */
  pinSmall?(
    cids: readonly CidString[],
    options?: AbortOptions & { readonly arePrivate?: readonly boolean[] }
  ): Promise<readonly ('fetched' | 'pinned' | undefined)[]>
  /** Returns the CIDs whose root block is stored on this node or on one of its sources. */
  findNear(cids: readonly CidString[], options?: AbortOptions): Promise<readonly CidString[]>
  /**
   * Whether a block is known to be unobtainable: this node is private, does not have the block, and knows that no
   * connected node can supply it.
   */
  isOutOfReach?(cid: CidString, options?: AbortOptions): Promise<boolean>
  /**
   * Returns a token that identifies the current run of the node. While the token stays the same, no pin disappears
   * unless this connector removes it. A restart or a loss of blocks changes the token. Undefined while the node is not
   * running.
   */
  run(): object | undefined
  /** Registers the embedder. The node collects no garbage until this has been called. */
  setEmbedder(embedder: Embedder): void
  /** Returns the announcement statistics, which may be a few seconds old. Undefined if the node announces nothing. */
  announceStatus(): AnnounceStatus | undefined
  /** Reports whether the public network can reach the node. Resolves to undefined for a private node. */
  publicStatus?(options?: AbortOptions): Promise<PublicStatus | undefined>
  /**
   * Returns the status of the node's background jobs. If the node does not respond, each job has the state `unknown`.
   */
  workers(options?: AbortOptions): Promise<readonly WorkerStatus[]>
}

/**
 * A folder in which the embedded node stores blocks. The node only uses the folder if it contains the marker file
 * `quorate-disk`. For a new disk, the operator creates this file empty.
 */
export interface DiskInit {
  readonly folder: string
  /** Maximum number of bytes to store on this disk. With 0, only the file system limits it. */
  readonly capacityBytes: number
  /**
   * If true, the disk's content is moved to the other disks.
   *
   * @default false
   */
  readonly drain?: boolean
}

export interface DiskStatus {
  readonly folder: string
  /** A disk that is `drained` or `missing` can be removed from the configuration. */
  readonly state: 'active' | 'draining' | 'drained' | 'missing'
  readonly packs: number
  readonly usedBytes: number
  /** The configured capacity, or less if the file system has less space. */
  readonly capacityBytes: number
  /** Describes what is wrong with the disk. Empty if the disk is healthy. */
  readonly detail: string
}
