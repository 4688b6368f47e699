/**
 * Commits the pins that `quorate-service state import` has staged in the data folder. A server does this before it logs
 * READY.
 */

import type { Logger } from '@quorate/base'
import { ApiError } from '@quorate/client/api'
import type { RaftConsensus } from '../../cluster/consensus/raft-consensus.ts'
import { commitStagedPins, type ImportTarget, isStaged } from '../../state/imported-pins.ts'
import { decodePin } from '../../state/pin-codec.ts'
import type { PinsetState } from '../../state/pinset-state.ts'
import { hashOfCid } from '../../state/stored-denial.ts'

export interface FinishImportInit {
  /** The folder in which `state import` staged the pins. */
  readonly folder: string
  readonly state: Pick<PinsetState, 'recordsWithoutOwners' | 'denials'>
  readonly consensus: Pick<RaftConsensus, 'logImport'>
  readonly logger: Logger
}

/**
 * Replaces the cluster's pins with the staged pins, if there are any. It waits for a leader without a time limit.
 *
 * @throws the signal's reason if it aborts
 */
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
    // Pins that were replaced by a successor are left out of the comparison. If the import contains such a pin, it must
    // be pinned again although its record is unchanged.
    { records: (options) => state.recordsWithoutOwners(options, false), commit },
    { signal }
  )
  logger.info({ ...outcome, pinned: outcome.pinned - erasedCount }, 'the pins of `state import` are in the cluster')
}
