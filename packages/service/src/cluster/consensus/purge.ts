/** Commits the deletion of entries of the trash, for the operators and for owners. */

import type { AbortOptions } from '@quorate/base'
import type { TrashEntry } from '@quorate/ports'
import { ownerClaimant } from '../../state/claims.ts'
import { batchLimits } from '../../state/ops.ts'
import { cidToBytes } from '../../state/pin-codec.ts'
import type { RaftConsensus } from './raft-consensus.ts'

/** An entry that was made again stays. @param owner - whose trash it is. @default that of the operators */
export async function purgeEntries(
  consensus: Pick<RaftConsensus, 'commit'>,
  purged: readonly TrashEntry[],
  options: AbortOptions,
  owner?: string
): Promise<void> {
  const scope = owner === undefined ? undefined : { claimant: ownerClaimant(owner, 'trash') }
  for (let at = 0; at < purged.length; at += batchLimits.changes) {
    const entries = purged
      .slice(at, at + batchLimits.changes)
      .map(({ pin, removedAtMs }) => ({ cidBytes: cidToBytes(pin.cid), removedAtMs }))
    const { result } = await consensus.commit({ kind: 'purge', entries, scope }, options)
    if (!result.ok && result.code !== 'RESULT_GONE') throw new Error(`Cannot purge removed pins: ${result.message}`)
  }
}
