/** What a node knows about the sizes of its pins. */

import type { AbortOptions, BackgroundWorker } from '@quorate/base'
import type { CidString, PinRoot } from '../types.ts'

/** What a table of reference counts says about a pinned DAG, and about some nodes that may be in it. */
export interface LinkCounts {
  /** The number of distinct blocks of the DAG, including inlined ones, and their total size. */
  readonly blocks: number
  readonly bytes: number
  /**
   * For each node: the DAG's links to it, the links to its block under any codec, and the size of that block. The root
   * has one link. All three are 0 for a block that is not in the DAG.
   */
  readonly nodes: readonly (readonly [links: number, blockLinks: number, bytes: number])[]
}

export interface MeasuredPin extends PinRoot {
  /** The total size of the pin's distinct blocks. */
  readonly bytes: number
}

export interface LargestQuery {
  readonly limit: number
  /** For paging: the last pin of the previous response. */
  readonly after?: MeasuredPin | undefined
}

/** The pin sizes that a node has recorded. They may include pins that the node no longer has. */
export interface PinSizes {
  /** Returns the size of each pin in bytes, or undefined for a pin that has not been measured. */
  get(pins: readonly PinRoot[], options?: AbortOptions): Promise<readonly (number | undefined)[]>
  /**
   * Returns the largest pins in descending order of size. Each call scans all recorded sizes. `isComplete` is true if
   * no pin is waiting to be measured.
   */
  largest(
    query: LargestQuery,
    options?: AbortOptions
  ): Promise<{ readonly pins: readonly MeasuredPin[]; readonly isComplete: boolean }>
}

/**
 * Lists the pins that the embedder has created on the node, page by page and always in the same order.
 *
 * @param after - the list resumes after this CID
 */
export type HeldPins = (after: CidString | undefined, signal: AbortSignal) => AsyncIterable<readonly PinRoot[]>

/** The background worker that measures the sizes of a Kubo daemon's pins. */
export interface PinMeasuring extends BackgroundWorker {
  /** Looks for unmeasured pins again. Call it when the embedder may have taken over pins that the node already had. */
  rescan(): void
}
