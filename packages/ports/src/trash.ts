/** The removed pins that can be restored. */

import type { AbortOptions } from '@quorate/base'
import type { CidString, Pin, PinMode, RemovedPin, TrashOutcome, TrashSelection } from '@quorate/client/api'
import type { PageOptions } from './pins.ts'

export type TrashEntry = RemovedPin
/** What the trash records besides the pin. */
export type Removal = Omit<RemovedPin, 'pin'>

/** The peers keep this much of the content of a removed pin, until this time. */
export interface Retention {
  readonly untilMs: number
  readonly mode: PinMode
}

/** Reads the pin of a CID together with what must be kept of it, so that a removal between two reads cannot be missed. */
export type KeptLookUp = (
  cid: CidString,
  call?: AbortOptions
) => Promise<{ readonly pin: Pin | undefined; readonly kept: Retention | undefined }>

/** The removed pins, many at a time. Each method throws the {@link ApiError} `not-ready` while a server runs a release without the trash. */
export interface TrashApi {
  /** In the order of the CIDs' bytes, unless the selection names CIDs. */
  list(selection: TrashSelection, call?: PageOptions): AsyncIterable<readonly TrashEntry[]>
  /** Yields each result once it is committed. Each CID that the selection names has one. */
  restore(selection: TrashSelection, call?: AbortOptions): AsyncIterable<readonly TrashOutcome[]>
  /** Deletes entries, and lets the peers release their content. */
  purge(selection: TrashSelection, call?: AbortOptions): AsyncIterable<readonly TrashEntry[]>
}

/** `pins/trash/local-trash.ts` is the one of a server. */
export interface Trash extends TrashApi {
  readonly lookUp: KeptLookUp
}
