/**
 * Takes the fields that select a claim from the options of a write. Used by `raft-consensus.ts` and `pin-commits.ts`.
 */

import type { ClaimScope } from '../../state/log/ops.ts'
import { isOfOwner, OPERATORS } from '../../state/pins/claims.ts'

export function scopeOf(options: Partial<ClaimScope>): ClaimScope {
  const { claimant = OPERATORS, replaces, reference, bytes, sharedBytes, spareBytes, upload, merges } = options
  return isOfOwner({ claimant })
    ? { claimant, replaces, bytes, sharedBytes, spareBytes }
    : { claimant, replaces, reference, ...(upload && { upload }), ...(merges && { merges }) }
}
