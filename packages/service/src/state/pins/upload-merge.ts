/**
 * The rule that an upload never weakens a pin. The state machine applies it, so that it also holds if the pin changes
 * while the upload's command is on its way. A change of this rule therefore needs a new feature level.
 */

import type { Pin } from '@quorate/client/api'
import type { UploadMerge } from '@quorate/ports'
import { merge } from './claims.ts'
import { PARTS_UNTIL } from './marks.ts'
import { isWithinLimits } from './option-merge.ts'

/**
 * Merges the claim that an upload asks for with the claimant's existing claim. The result has the later expiry and the
 * higher replication factors, and keeps the metadata, the protection and the holders. The asked claim decides whether
 * the content is sharded, and has the privacy that `pins/requests/pin-privacy.ts` has chosen.
 */
export function strengthened(own: Pin | undefined, asked: Pin, how: UploadMerge): Pin {
  if (own === undefined || (own.protected !== true && (own.expireAtMs ?? Infinity) <= asked.timestampMs)) return asked
  const { replicationFactorMin, replicationFactorMax, mode, maxDepth, expireAtMs, origins } = merge([own, asked])
  const holders = [...new Set([...own.allocations, ...asked.allocations])]
  const hasHolders = replicationFactorMin !== -1 && asked.type !== 'meta-pin'
  return {
    ...asked,
    replicationFactorMin,
    replicationFactorMax,
    mode,
    maxDepth,
    expireAtMs,
    origins,
    name: how === 'rename' ? asked.name : own.name || asked.name,
    metadata: mergedMetadata(own, asked),
    pinUpdate: own.pinUpdate,
    allocations: hasHolders ? holders.slice(0, Math.max(own.allocations.length, asked.allocations.length)) : [],
    ...(own.protected === true && { protected: true })
  }
}

/** Adds the upload's new keys, if they fit. Only the latest upload knows whether further CAR files are expected. */
function mergedMetadata(own: Pin, asked: Pin): Pin['metadata'] {
  const { [PARTS_UNTIL]: _outdated, ...kept } = own.metadata
  const merged = { ...asked.metadata, ...kept }
  return isWithinLimits(merged) ? merged : kept
}
