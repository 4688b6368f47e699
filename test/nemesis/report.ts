/** The format of `report.json`, which a run writes for people and for `nemesis.scaled.e2e.ts`. */

import type { FaultName } from './faults.ts'

export interface FaultReport {
  /** Two names if two faults happened together. */
  readonly names: readonly FaultName[]
  /** A description of what was done. */
  readonly details: readonly string[]
  readonly heldMs: number
  /** The time from the end of the fault until every peer was ready again. Undefined if the run did not wait for this. */
  readonly recoveredAfterMs: number | undefined
  /** The longest time without an acknowledged write on any peer, from the beginning of the fault on. */
  readonly longestWriteGapMs: number
}

export interface Report {
  readonly seed: number
  readonly peers: number
  /** The faults that are not possible on this machine, with the reasons. */
  readonly skipped: Readonly<Record<string, string>>
  readonly operations: number
  readonly acknowledgedWrites: number
  /** The number of outcomes, with keys such as `write ok`. */
  readonly outcomes: Readonly<Record<string, number>>
  /** The number of failures by reason, with keys such as `write: no-leader`. */
  readonly reasons: Readonly<Record<string, number>>
  readonly registers: number
  /** The number of pins at the end, which is the same on every peer. */
  readonly pinCount: number
  readonly faults: readonly FaultReport[]
  /** The exit codes after the final stop. */
  readonly exitCodes: readonly { readonly peer: string; readonly code: number | null }[]
  /** Descriptions of the problems. Empty if there were none. */
  readonly failures: readonly string[]
}
