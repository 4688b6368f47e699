/** Commits the commands that change the list of denied content (`state/stored-denial.ts`), and turns their results into the errors of the API. */

import { ApiError } from '@quorate/client/api'
import type { Raft } from '@quorate/raft'
import type { RaftConsensus, WriteOptions } from '../../../cluster/consensus/raft-consensus.ts'
import type { EraseOperation } from '../../../state/erase-ops.ts'
import { DENIALS_ARE_OFF, FEATURE_LEVELS, FeatureOffError } from '../../../state/feature-levels.ts'
import type { OpResult } from '../../../state/ops.ts'
import type { DenialOperation } from '../../../state/stored-denial.ts'

export interface DenialLog {
  readonly raft: Pick<Raft<OpResult>, 'status'>
  readonly consensus: Pick<RaftConsensus, 'commit'>
}

/** @throws {ApiError} `not-ready` while a member does not know denials, because it would apply the log differently */
export function requireDenials(raft: DenialLog['raft']): void {
  if (raft.status().level < FEATURE_LEVELS.denials) throw new FeatureOffError(DENIALS_ARE_OFF)
}

/** Resolves once this peer has applied the command. @throws {ApiError} */
export async function commitDenial(
  { raft, consensus }: DenialLog,
  operation: DenialOperation | EraseOperation,
  call: WriteOptions = {}
): Promise<void> {
  requireDenials(raft)
  const { result } = await consensus.commit(operation, call)
  if (result.ok || result.code === 'RESULT_GONE') return
  if (result.code === 'PIN_PROTECTED') throw new ApiError('pin-protected', result.message)
  throw new ApiError(result.code === 'DENIAL_NOT_FOUND' ? 'denial-not-found' : 'bad-request', result.message)
}
