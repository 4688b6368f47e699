/** The types with which a restore reports its progress and its result. */

import type { Omission } from '../format/extras.ts'
import type { PinRoot } from '../format/pin-list.ts'
import type { ExtraKind } from '../ports.ts'

/** What a restore can bring back besides pins and content. `shares` stands for the links of shares. */
export type RestoredKind = ExtraKind | 'shares'

export type PinNote = Pick<PinRoot, 'cid' | 'name'>

export interface FailedPin extends PinNote {
  readonly reason: string
}

/** A file or folder of a saved tree that was not restored, because it contains erased content. */
export interface LeftOutEntry {
  /** The name of the tree: `files`, or `files of OWNER`. */
  readonly tree: string
  readonly path: string
  /** Whether the entry was among the tree's removed files. `path` is then the path from which it was removed. */
  readonly removed: boolean
  /** The CID of the erased block. */
  readonly erased: string
}

/** A file in the backup folder or bucket that is damaged or missing. */
export interface Damage {
  readonly path: string
  /** A sentence that describes the damage, and names the file and its folder or bucket. */
  readonly reason: string
}

export interface RestoreProgress {
  /** The number of pins processed so far, whatever their outcome. */
  readonly pins: number
  readonly totalPins: number
  /** The total size of the blocks sent so far. */
  readonly bytes: number
}

export interface RestoreReport {
  /** The ID of the backup. */
  readonly backup: string
  readonly restored: number
  /** The number of pins that the cluster already had. Their options were not changed. */
  readonly present: number
  readonly bytes: number
  /**
   * The pins that had expired. Depending on the option `expired`, they were skipped or restored without an expiry time.
   */
  readonly expired: readonly PinNote[]
  /** The pins that were not restored, or were restored with incomplete content. */
  readonly failed: readonly FailedPin[]
  /** What was left out of trees. If a tree has too many such paths, a note says that its list is incomplete. */
  readonly leftOut: readonly LeftOutEntry[]
  /** What the backup has and the cluster still lacks, unless `omit` asked for that. The caller must report this. */
  readonly omitted: readonly Omission<RestoredKind>[]
  /** The damaged files that the restore found. Files that it did not need to read were not checked. */
  readonly damage: readonly Damage[]
  /** Notes to show to the user. */
  readonly notes: readonly string[]
}
