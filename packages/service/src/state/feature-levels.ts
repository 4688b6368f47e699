/**
 * The feature levels of the log (decision 0016), which make rolling upgrades safe. A command that older releases would
 * apply differently is assigned a new level. The command is proposed only after the cluster has reached that level,
 * which happens when every server supports it. Used by `level-gate.ts`, and by all code that opens a log.
 */

import { ApiError } from '@quorate/client/api'

export const FEATURE_LEVELS = {
  protectedPins: 2,
  conditionalUnpins: 3,
  conditionalBatches: 4,
  storingMembers: 5,
  trash: 6,
  revokedTokens: 6,
  names: 7,
  claims: 8,
  owners: 9,
  denials: 9,
  /** Claims that keep a replaced pin until its successor has its copies. */
  supersededClaims: 10,
  foundingId: 10,
  trees: 11,
  /** The record of the purged files of a tree, and taking a tree back to an older version. */
  lastVersions: 12,
  /** A tree's own retention period, the results of syncs, and claims beyond a quota. */
  syncHistory: 13,
  /** The fence, which lets a write be copied before it is committed. */
  leases: 14,
  /** The limit on the real size of an owner's records, and the shared budget of its allowances. */
  ownerRecords: 15,
  /** The leader keeps the locks of WebDAV clients. */
  fileLocks: 15
} as const

/**
 * The request needs a feature that stays off until every server supports it. Another peer recognizes this error by the
 * name of the class, and a caller of the HTTP API recognizes it by its `reason`.
 */
export class FeatureOffError extends ApiError {
  static override readonly name = 'FeatureOffError'
  constructor(message: string, options?: ErrorOptions) {
    super('not-ready', message, { ...options, reason: 'feature-off' })
  }
}

export const TRASH_IS_OFF = 'the trash is not on yet: a server of the cluster runs an older version, or is down'
export const OWNERS_ARE_OFF = 'there are no owners yet: upgrade all servers, and start those that are down'
export const TREES_ARE_OFF =
  'files cannot be changed yet: upgrade all servers to 0.14.0 or later, and start those that are down'
export const ROLLBACKS_ARE_OFF =
  'a tree cannot be rolled back yet: upgrade all servers to 0.17.0 or later, and start or remove those that are down'
export const RETENTION_IS_OFF =
  'the retention period of a tree cannot be set yet: upgrade all servers to 0.19.0 or later, and start or remove those that are down'
export const LOCKS_ARE_OFF =
  'files cannot be locked yet: upgrade all servers to 0.25.0 or later, and start or remove those that are down'
export const DENIALS_ARE_OFF = 'content cannot be denied yet: upgrade all servers, and start those that are down'

/** The message of the `FeatureOffError` that `RaftConsensus.requireSupport` throws for a feature. */
export const OFF_MESSAGES = {
  owners: OWNERS_ARE_OFF,
  denials: DENIALS_ARE_OFF,
  trees: TREES_ARE_OFF,
  lastVersions: ROLLBACKS_ARE_OFF,
  syncHistory: RETENTION_IS_OFF,
  fileLocks: LOCKS_ARE_OFF
} as const

/**
 * The lowest feature level of a running cluster. A leader commits it before any command, and servers that do not
 * support it are refused. So nothing up to this level needs a check.
 */
export const MIN_LEVEL = 15

/** The highest feature level that this release supports. */
export const SUPPORTED_LEVEL = 15
