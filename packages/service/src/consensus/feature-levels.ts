/**
 * The feature levels of the log (decision 0016). A change of the state that older versions would apply differently gets a new level, and is proposed
 * only once every member knows it. Used by `raft-consensus.ts`, and by all that opens a log.
 */

export const FEATURE_LEVELS = {
  protectedPins: 2,
  conditionalUnpins: 3,
  conditionalBatches: 4,
  storingMembers: 5
} as const

/** The highest level that this version knows. */
export const SUPPORTED_LEVEL = 5
