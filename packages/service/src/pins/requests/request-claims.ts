/** Relates a request to the claims on its CID: whose claim it changes, and which claims it builds on. */

import type { Pin } from '@quorate/client/api'
import type { ClaimOptions, PinsetRequest } from '@quorate/ports'
import type { ClaimScope } from '../../state/log/ops.ts'
import {
  type ClaimedPin,
  claimOf,
  OPERATORS,
  rootClaimant,
  UPLOAD,
  withCopiesOfRoot,
  withOnly,
  withoutOwners
} from '../../state/pins/claims.ts'
import { SHARD_OF } from '../../state/pins/marks.ts'

/**
 * Determines the claimant on whose behalf a request is made.
 *
 * The claimant of a shard is derived from the request's metadata. If the metadata names the shard's root, that root is
 * the claimant. Otherwise the unfinished upload is.
 */
export function scopeOf(
  request: PinsetRequest | undefined,
  claimant: ClaimOptions['claimant'] = OPERATORS
): ClaimScope {
  if (request?.part?.type !== 'shard-pin') return { claimant }
  const root = request.options.metadata[SHARD_OF]
  return root === undefined ? { claimant: UPLOAD } : { claimant: rootClaimant(root), replaces: UPLOAD }
}

/** The pin as the operators, versions, follows and mirrors want it. The other claimants only keep blocks. */
export const labelled = (all: ClaimedPin | undefined): Pin | undefined =>
  all && withOnly(all, ({ claimant }) => /^(?:operators$|series:|mirror:)/.test(claimant))?.pin

/** A request that withholds or publishes sharded content leaves it in its shards, instead of being refused. */
export function keepingShards(request: PinsetRequest, all: ClaimedPin | undefined): PinsetRequest {
  const { options, part } = request
  const root = withoutOwners(all)?.pin
  if (root?.type !== 'meta-pin' || part !== undefined || options.private === undefined) return request
  if (!options.private && claimOf(all, OPERATORS)?.private !== true && root.private !== true) return request
  return {
    ...request,
    options: {
      ...withCopiesOfRoot(options, root),
      name: options.name || root.name,
      shardSizeBytes: root.shardSizeBytes
    },
    part: { type: 'meta-pin', reference: root.reference }
  }
}
