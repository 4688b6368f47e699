/** The copies of the pins on this peer. */

import type { AbortOptions, Startable } from '@quorate/base'
import type { CidString, PinInfo, PinInfoShort, StatusCounts, TrackerStatus } from '@quorate/client/api'
import type { PageOptions, PinRecord, PinsetChange } from './pins.ts'

/** A pin in the list of one peer, with the status of the copy there. */
export interface ListedCopy extends PinRecord {
  /** The same object for many copies, because most differ only in the time. */
  readonly copy: Omit<PinInfoShort, 'timestampMs'>
  readonly timestampMs: number
}

/** The names of a peer and its IPFS node, which are part of the status of each copy. */
export type CopyLabel = Pick<PinInfo, 'peername' | 'ipfsPeerId' | 'ipfsPeerAddresses'>

/** A copy without the record of its pin, for readers that have the pinset. Copies that are to be removed have it, because their pin may be gone. */
export type UnsettledCopy = Omit<ListedCopy, 'record'> & Partial<Pick<ListedCopy, 'record'>>

/** A part of the list of one peer. */
export interface CopyPage {
  /** Sorted by ID. */
  readonly copies: readonly UnsettledCopy[]
  /** On the first page of a list without the settled copies: the names that these have. */
  readonly others?: CopyLabel | undefined
}

export interface StatusOptions extends AbortOptions {
  /** A caller waits for the copy. So it is made before others, and the answer comes when it is made, or after a second. */
  readonly isAwaited?: boolean | undefined
}

export interface CopyStatus extends PinInfo {
  /** The blocks that the running attempt has so far. Only for a copy that is awaited. Earlier releases do not send it. */
  readonly blockCount?: number | undefined
}

/** Makes this peer's IPFS node match the pinset (`tracker/`). */
export interface PinTracker extends Startable {
  /** Processes a change of the pinset, in the background. The work continues after a restart. */
  onChange(change: PinsetChange): void
  /** This peer's copy of one pin; `unpinned` if the pinset does not have it. */
  status(cid: CidString, options?: StatusOptions): Promise<CopyStatus>
  /** All copies, or those with one of these statuses. Includes pins that are being removed. */
  statusAll(filter: ReadonlySet<TrackerStatus> | undefined, options?: AbortOptions): AsyncIterable<PinInfo>
  /** The same, many at a time, for long lists. */
  statusPages(
    filter: ReadonlySet<TrackerStatus> | undefined,
    options?: PageOptions
  ): AsyncIterable<readonly ListedCopy[]>
  /**
   * The copies with work to do, or with a problem. All other pins of the pinset are settled: their status follows from the pin (`settledStatus`).
   * A page may end with a settled copy.
   */
  unsettledPages(options?: PageOptions): AsyncIterable<readonly UnsettledCopy[]>
  /** Part of the status of each copy on this peer. */
  label(): CopyLabel
  /**
   * How many copies are in which state, from counters. A copy that the IPFS node has lost counts as `pinned` until the next comparison with the
   * node. Before the first comparison with a run of the node, and while the node is away, its copies count as `cluster_error`.
   * States that are no copies (`remote`, `unpinned`, `sharded`) are not counted.
   */
  count(): StatusCounts
  /** Retries a failed or missing pin at once, and returns the new status. @throws {PinNotFoundError} */
  recover(cid: CidString, options?: AbortOptions): Promise<PinInfo>
  recoverAll(options?: AbortOptions): AsyncIterable<PinInfo>
}
