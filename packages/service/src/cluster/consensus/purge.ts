/** Commits the commands that purge entries from the trash of the operators or of an owner. */

import { type AbortOptions, slicesOf } from '@quorate/base'
import type { TrashEntry } from '@quorate/ports'
import { batchLimits } from '../../state/log/ops.ts'
import { ownerClaimant } from '../../state/pins/claims.ts'
import { cidToBytes } from '../../state/pins/pin-codec.ts'
import type { RaftConsensus } from './raft-consensus.ts'

/**
 * Deletes the given trash entries. If a CID has been removed again in the meantime, its newer entry is kept.
 *
 * @param owner - the owner whose trash is purged. If omitted, the operators' trash is purged
 */
export async function purgeEntries(
  consensus: Pick<RaftConsensus, 'commit'>,
  purged: readonly TrashEntry[],
  options: AbortOptions,
  owner?: string
): Promise<void> {
  const scope = owner === undefined ? undefined : { claimant: ownerClaimant(owner, 'trash') }
  for (const batch of slicesOf(purged, batchLimits.changes)) {
    const entries = batch.map(({ pin, removedAtMs }) => ({ cidBytes: cidToBytes(pin.cid), removedAtMs }))
    const { result } = await consensus.commit({ kind: 'purge', entries, scope }, options)
    if (!result.ok && result.code !== 'RESULT_GONE') throw new Error(`Cannot purge removed pins: ${result.message}`)
  }
}
