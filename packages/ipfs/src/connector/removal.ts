/** The arguments and results of the calls that find and delete blocks. */

import type { AbortOptions } from '@quorate/base'
import type { CidString, PinRoot } from '../types.ts'

export interface RepoGcOptions extends AbortOptions {
  /**
   * The operator's confirmation that garbage collection may delete blocks of unknown origin. Without it, the embedded
   * node collects nothing while it has such blocks. Kubo needs no confirmation.
   */
  readonly collectUnknown?: boolean | undefined
  /**
   * Set if only space is needed. The embedded node then spares the packs with little garbage, so bytes of deleted
   * blocks may stay on the disk.
   */
  readonly isForSpace?: boolean | undefined
}

/** Specific content to delete promptly, without running a full garbage collection. */
export interface Discard {
  readonly roots: readonly PinRoot[]
  /** Additional blocks to delete, given by their multihashes. */
  readonly blocks: readonly Uint8Array[]
  /** Roots whose blocks must be kept although they are not pinned. */
  readonly spared: readonly PinRoot[]
}

/**
 * The outcome for one block of `removeBlocks`. A block is `kept` if a pin needs it, or if it is being uploaded or read.
 */
export interface BlockRemoval {
  readonly state: 'removed' | 'absent' | 'kept'
  /** The root of a pin that needs the block, if there is one. */
  readonly via?: CidString | undefined
}

export interface WipeOptions extends AbortOptions {
  /**
   * False if the list of blocks may be incomplete. The wipe then removes the leftover bytes of all deleted blocks, not
   * only of the listed ones.
   */
  readonly isComplete: boolean
}

/** The outcome of a wipe, for those listed blocks that the node had. */
export interface WipeResult {
  readonly wiped: number
  /** Number of blocks that were kept because a pin needs them. */
  readonly pinned: number
  /**
   * Number of blocks that were kept only because an upload, a read or an unfinished pin is using them. The caller must
   * repeat the wipe later.
   */
  readonly busy: number
  /**
   * The first 1,000 pinned blocks and the first 1,000 busy blocks, as CIDs with the codec `raw`. `via` is the root of a
   * pin that needs the block, and is undefined for a busy block.
   */
  readonly kept: readonly { readonly cid: CidString; readonly via?: CidString | undefined }[]
}

/**
 * A block, or the other forms of some files (`import/plain-form.ts`). For the latter, `among` returns up to 1,000 of
 * those forms instead of the roots.
 */
export type SearchTarget = CidString | { readonly formsOf: readonly CidString[] }

/**
 * Searches many DAGs for one block. It only reads stored blocks, and remembers the subtrees that it has already walked.
 */
export interface BlockSearch extends AsyncDisposable {
  /**
   * Returns the roots that are the block itself or that reach it through stored blocks. Calls must not overlap. There
   * is no built-in timeout.
   */
  among(roots: readonly PinRoot[], options?: AbortOptions): Promise<readonly CidString[]>
}
