/** Interfaces for the trash, which keeps removed pins for a while so that they can be restored. */

import type { AbortOptions } from '@quorate/base'
import type {
  CidString,
  PeerIdString,
  Pin,
  PinMode,
  RemovedPin,
  TrashOutcome,
  TrashSelection,
  UnexplainedRow
} from '@quorate/client/api'
import type { PageOptions } from './pins.ts'

export type TrashEntry = RemovedPin
/** What the trash records about a removal, besides the pin itself. */
export type Removal = Omit<RemovedPin, 'pin'>

/**
 * How the content of a removed pin is retained. The peers keep it until `untilMs`. `mode` says whether they keep the
 * whole DAG or only the root block.
 */
export interface Retention {
  readonly untilMs: number
  readonly mode: PinMode
  /** True if the content is retained only as a dropped version of a name. A peer that needs the space releases it. */
  readonly isSoft?: boolean | undefined
}

/**
 * Returns both the pin of a CID and the retention of its trash entry in one read. With two separate reads, a removal
 * between them could be missed.
 *
 * With the `lineage` of a tree of files (`service/src/state/pins/marks.ts`), `latest` is the pin of that tree's current
 * root. `versionAtMs` is then the time at which the version with the given CID was made, or 0 if the CID is neither a
 * current nor a staged root of that tree. `latest` is absent if the CID's pin has the mark of a tree because a user
 * has set it.
 */
export type KeptLookUp = (
  cid: CidString,
  call?: AbortOptions & { readonly lineage?: string | undefined }
) => Promise<{
  readonly pin: Pin | undefined
  readonly kept: Retention | undefined
  readonly latest?: Pin | undefined
  readonly versionAtMs?: number | undefined
}>

/** Lists, restores and purges removed pins. Every method yields its results in batches. */
export interface TrashApi {
  /**
   * Lists the selected entries. They are ordered by the bytes of their CIDs, unless the selection names specific CIDs.
   */
  list(selection: TrashSelection, call?: PageOptions): AsyncIterable<readonly TrashEntry[]>
  /**
   * Restores the selected pins, and yields each result once it is committed. Every CID that the selection names gets a
   * result.
   */
  restore(selection: TrashSelection, call?: AbortOptions): AsyncIterable<readonly TrashOutcome[]>
  /** Deletes the selected entries permanently, which allows the peers to release their content. */
  purge(selection: TrashSelection, call?: AbortOptions): AsyncIterable<readonly TrashEntry[]>
}

/**
 * The trash as the parts of a peer use it internally. The implementation for a server is
 * `service/src/pins/trash/local-trash.ts`.
 */
export interface Trash extends TrashApi {
  readonly lookUp: KeptLookUp
}

/** Finds content that the peers keep without a reason, and retained content that they lack. */
export interface AuditApi {
  unexplained(call?: AbortOptions): AsyncIterable<UnexplainedRow>
  /** Makes a peer unpin those of the CIDs that are unexplained, and returns them. */
  release(peer: PeerIdString, cids: readonly CidString[], call?: AbortOptions): Promise<readonly CidString[]>
  /** Lists the entries of the trash whose retained content has too few copies. */
  lackingRetained(call?: AbortOptions): AsyncIterable<readonly TrashEntry[]>
}
