/**
 * Decides by the cluster's feature level (`state/feature-levels.ts`) which commands may be proposed, and which fields
 * they may have. Used by `raft-consensus.ts` and `pin-commits.ts`.
 */

import type { Logger } from '@quorate/base'
import { ApiError } from '@quorate/client/api'
import type { Removal, StoredToken } from '@quorate/ports'
import type { Raft } from '@quorate/raft'
import { isLimited } from '@quorate/rules'
import { FEATURE_LEVELS, FeatureOffError, OFF_MESSAGES, TRASH_IS_OFF } from '../../state/feature-levels.ts'
import type { ClaimScope, OpResult } from '../../state/log/ops.ts'
import { isOfOwner, OPERATORS } from '../../state/pins/claims.ts'
import { MAX_BY_LENGTH } from '../../state/pins/removed-pin.ts'
import { removalNow } from './removal-time.ts'

export class LevelGate {
  readonly #raft: Pick<Raft<OpResult>, 'status'>
  readonly #logger: Logger
  readonly #keepRemovedMs: number
  #hasWarnedOfTrash = false

  constructor(raft: Pick<Raft<OpResult>, 'status'>, logger: Logger, keepRemovedMs = 0) {
    this.#raft = raft
    this.#logger = logger
    this.#keepRemovedMs = keepRemovedMs
  }

  supports(feature: keyof typeof FEATURE_LEVELS): boolean {
    return this.#raft.status().level >= FEATURE_LEVELS[feature]
  }

  /** @throws {FeatureOffError} unless all servers support the feature */
  requireSupport(feature: keyof typeof OFF_MESSAGES): void {
    if (!this.supports(feature)) throw new FeatureOffError(OFF_MESSAGES[feature])
  }

  /**
   * Checks that all servers support protected pins. An older server would apply commands about protection differently.
   *
   * @throws {ApiError} `not-ready` if a server lacks that support
   */
  requireProtection(): void {
    if (this.supports('protectedPins')) return
    throw new ApiError(
      'not-ready',
      'pins cannot be protected yet: a member of the cluster runs an older version, or is down'
    )
  }

  /** @throws {FeatureOffError} if the token is limited and a server does not support such tokens */
  checkLevelFor(record: StoredToken): void {
    if (!isLimited(record) || this.supports('owners')) return
    const what = record.upload === undefined ? 'tokens for an owner or for some names' : 'upload URLs'
    throw new FeatureOffError(`there are no ${what} yet: upgrade all servers, and start those that are down`)
  }

  /** Returns the fields that select a claim, without those that a server does not support. */
  scope({
    claimant = OPERATORS,
    replaces,
    reference,
    bytes,
    sharedBytes,
    spareBytes
  }: Partial<ClaimScope>): ClaimScope | undefined {
    if (isOfOwner({ claimant })) {
      this.requireSupport('owners')
      return {
        claimant,
        replaces,
        bytes,
        ...(this.supports('supersededClaims') && { sharedBytes }),
        ...(this.supports('syncHistory') && { spareBytes })
      }
    }
    return this.supports('claims') ? { claimant, replaces, reference } : undefined
  }

  /** Implements `RaftConsensus.removal`. */
  removal(by = '', leastKeptMs = 0): Removal | undefined {
    const keepRemovedMs = this.#keepRemovedMs
    if (!this.supports('trash')) {
      if (keepRemovedMs > 0 && !this.#hasWarnedOfTrash)
        this.#logger.warn(`cluster.keep_removed has no effect, because ${TRASH_IS_OFF}`)
      this.#hasWarnedOfTrash = true
      return undefined
    }
    return removalNow(by.slice(0, MAX_BY_LENGTH).toWellFormed(), Math.ceil(Math.max(keepRemovedMs, leastKeptMs)))
  }
}
