/**
 * Interfaces of the pin tracker, which maintains this peer's copies of the pins and reports their status.
 *
 * A copy is *settled* if it has no pending work and no problem. Its status can then be derived from the pin alone.
 */

import type { AbortOptions, Startable } from '@quorate/base'
import type { CidString, PinInfo, PinInfoShort, StatusCounts, TrackerStatus } from '@quorate/client/api'
import type { PinRoot } from '@quorate/ipfs'
import type { PageOptions, PinRecord, PinsetChange } from './pins.ts'

/** An entry in one peer's list of copies: the encoded pin, and the status of its copy on that peer. */
export interface ListedCopy extends PinRecord {
  /**
   * The status of the copy. Many entries share one such object, because most of them differ only in their timestamps.
   */
  readonly copy: Omit<PinInfoShort, 'timestampMs'>
  readonly timestampMs: number
}

/** Identifies a peer and its IPFS node. These fields are part of the status of every copy on that peer. */
export type CopyLabel = Pick<PinInfo, 'peername' | 'ipfsPeerId' | 'ipfsPeerAddresses'>

/**
 * A `ListedCopy` without the encoded pin, for readers that have the pinset themselves. A copy that is about to be
 * removed does include the pin, because the pinset may not contain it any more.
 */
export type UnsettledCopy = Omit<ListedCopy, 'record'> & Partial<Pick<ListedCopy, 'record'>>

/** One page of a peer's list of copies. */
export interface CopyPage {
  /** The copies on this page, sorted by ID. */
  readonly copies: readonly UnsettledCopy[]
  /**
   * The `CopyLabel` of the settled copies, so that the reader can reconstruct their status. Set only on the first page
   * of a list that omits the settled copies.
   */
  readonly others?: CopyLabel | undefined
}

export interface StatusOptions extends AbortOptions {
  /**
   * True if a caller is waiting for this copy. The copy then gets priority over others, and the response is delayed
   * until the copy is complete, for at most one second.
   */
  readonly isAwaited?: boolean | undefined
}

export interface CopyStatus extends PinInfo {
  /**
   * Number of blocks that the current pinning attempt has so far. Set only if the status was requested with
   * `isAwaited`.
   */
  readonly blockCount?: number | undefined
  /** True if the last attempt has failed for lack of space. Set under the same conditions as `blockCount`. */
  readonly isFull?: boolean | undefined
}

/**
 * Pins and unpins content in this peer's IPFS node so that it matches the pinset. Implemented in
 * `service/src/pins/tracker/`.
 */
export interface PinTracker extends Startable {
  /** Processes a change of the pinset in the background. Unfinished work is resumed after a restart. */
  onChange(change: PinsetChange): void
  /** Lists the pins of the IPFS node for which neither the cluster nor the tracker has a reason. */
  unexplained(options: AbortOptions): AsyncIterable<readonly PinRoot[]>
  /** Queues an unpin for those of the CIDs that are such pins, and returns them. */
  releaseUnexplained(cids: readonly CidString[], options: AbortOptions): Promise<readonly PinRoot[]>
  /** Returns the status of this peer's copy of a pin. The status is `unpinned` if the CID is not in the pinset. */
  status(cid: CidString, options?: StatusOptions): Promise<CopyStatus>
  /**
   * Yields pages with the status of every copy, or only of the copies whose status is in `filter`. Pins that are being
   * removed are included.
   */
  statusPages(
    filter: ReadonlySet<TrackerStatus> | undefined,
    options?: PageOptions
  ): AsyncIterable<readonly ListedCopy[]>
  /**
   * Yields the copies that have pending work or a problem. All other pins in the pinset are settled, and
   * `settledStatus` derives their status from the pin. A page may end with a settled copy, which only tells the reader
   * how far the list has advanced.
   */
  unsettledPages(options?: PageOptions): AsyncIterable<readonly UnsettledCopy[]>
  /** Returns the fields that identify this peer and its IPFS node in the status of every copy. */
  label(): CopyLabel
  /**
   * Returns the number of copies with each status. The numbers come from counters and not from a scan:
   *
   * - A copy that the IPFS node has lost is still counted as `pinned` until the tracker next compares its records with
   *   the node.
   * - The node's copies are counted as `cluster_error` while the node is unreachable, and after each start of the node
   *   until the first such comparison.
   * - The statuses `remote`, `unpinned` and `sharded` are not counted, because they do not describe a copy on this
   *   peer.
   */
  count(): StatusCounts
  /**
   * Immediately retries a pin that has failed or is missing, and returns its new status.
   *
   * @throws {PinNotFoundError} if the CID is not in the pinset
   */
  recover(cid: CidString, options?: AbortOptions): Promise<PinInfo>
  recoverAll(options?: AbortOptions): AsyncIterable<PinInfo>
}
