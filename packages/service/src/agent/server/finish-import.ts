/** Brings the pins that `quorate-service state import` left in the folder into the cluster. This happens before the peer says that it is READY. */

import type { Logger } from '@quorate/base'
import { ApiError } from '@quorate/client/api'
import type { RaftConsensus } from '../../cluster/consensus/raft-consensus.ts'
import { commitStagedPins, type ImportTarget, isStaged } from '../../state/imported-pins.ts'
import { decodePin } from '../../state/pin-codec.ts'
import type { PinsetState } from '../../state/pinset-state.ts'
import { hashOfCid } from '../../state/stored-denial.ts'

export interface FinishImportInit {
  /** Where the command left them. */
  readonly folder: string
  readonly state: Pick<PinsetState, 'recordsWithoutOwners' | 'denials'>
  readonly consensus: Pick<RaftConsensus, 'logImport'>
  readonly logger: Logger
}

/** Goes on for as long as it takes to find a leader. @throws the reason of the signal */
export async function finishImport(
  { folder, state, consensus, logger }: FinishImportInit,
  signal: AbortSignal
): Promise<void> {
  if (!(await isStaged(folder))) return
  logger.info('replacing the pins of the cluster by those of `state import`')
  let erasedCount = 0
  const isAllowed = (record: Uint8Array): boolean => {
    if (state.denials.all.size === 0) return true
    const { cid } = decodePin(record).pin
    if (!state.denials.all.get(hashOfCid(cid))?.erasedIndex) return true
    logger.warn({ cid }, 'the import leaves out this pin, because its content was erased')
    erasedCount++
    return false
  }
  const commit: ImportTarget['commit'] = async (given) => {
    const batch = { ...given, pins: given.pins.filter(isAllowed) }
    for (;;) {
      signal.throwIfAborted()
      try {
        await consensus.logImport(batch, { signal, by: 'state import' })
        return
      } catch (error) {
        if (!(error instanceof ApiError && error.retryable)) throw error
        logger.warn({ error: error.message }, 'the import waits for the cluster')
      }
    }
  }
  const outcome = await commitStagedPins(
    folder,
    // A replaced pin that the import has must be pinned again, although its record has not changed.
    { records: (options) => state.recordsWithoutOwners(options, false), commit },
    { signal }
  )
  logger.info({ ...outcome, pinned: outcome.pinned - erasedCount }, 'the pins of `state import` are in the cluster')
}
