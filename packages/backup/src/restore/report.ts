/** What a restore tells its caller. */

export interface PinNote {
  readonly cid: string
  readonly name: string
}

export interface FailedPin extends PinNote {
  readonly reason: string
}

/** A file of the target that is damaged or missing. */
export interface Damage {
  readonly path: string
  /** A sentence that names the file and the target. */
  readonly reason: string
}

export interface RestoreProgress {
  /** Those that are done, with any outcome. */
  readonly pins: number
  readonly totalPins: number
  /** Of the blocks that were sent. */
  readonly bytes: number
}

export interface RestoreReport {
  /** The ID of the backup. */
  readonly backup: string
  readonly restored: number
  /** Pins that the cluster had already. They keep their options. */
  readonly present: number
  readonly bytes: number
  /** They were skipped, or restored without their expiry, as the options say. */
  readonly expired: readonly PinNote[]
  /** Pins that were not restored, or not with all their content. */
  readonly failed: readonly FailedPin[]
  /** Only among the files that the restore has read. */
  readonly damage: readonly Damage[]
  /** Sentences for the user. */
  readonly notes: readonly string[]
}
