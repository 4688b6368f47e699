/**
 * The feature levels of the log (decision 0016), which make rolling upgrades safe. A command that the last release
 * would apply differently gets a new level. It is proposed only after the cluster has reached that level, which
 * `Leadership.requireLevel` checks.
 */

import { ApiError } from '@quorate/client/api'

/**
 * The lowest feature level of a running cluster. A leader commits it before any command, and servers that do not
 * support it are refused. So nothing up to this level needs a check.
 */
export const MIN_LEVEL = 15

/** The level of private pins, public trees and the policy of the cluster. */
export const PRIVACY_LEVEL = 16

/** The level of the records that safe defaults rely on, such as which job has written the destination of a sync. */
export const SAFE_DEFAULTS_LEVEL = 17

/** The level at which the state machine merges a `pin add`, and a waiting request has a claim of its own. */
export const PIN_REQUESTS_LEVEL = 18

/** The level at which the locks of WebDAV clients are in the log, and bind every change of a tree. */
export const LOCKS_LEVEL = 18

/** The level at which trees keep removed files by default, and record how much of their size gives way. */
export const DEFAULT_HISTORY_LEVEL = 19

/** The level at which a repair switches sharded content to new shards without writing a claim. */
export const SHARD_SWITCH_LEVEL = 19

/** The highest feature level that this release supports. */
export const SUPPORTED_LEVEL = 19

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
