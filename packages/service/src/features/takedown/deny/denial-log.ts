/**
 * Commits the commands that change the list of denied content (`state/takedown/stored-denial.ts`), and turns refusals
 * into API errors.
 */

import { ApiError } from '@quorate/client/api'
import type { WriteOptions } from '../../../cluster/consensus/raft-consensus.ts'
import { DENIALS_ARE_OFF, FEATURE_LEVELS, FeatureOffError } from '../../../state/feature-levels.ts'
import type { EraseOperation } from '../../../state/takedown/erase-ops.ts'
import type { DenialOperation } from '../../../state/takedown/stored-denial.ts'
import type { Server } from '../needs.ts'

export type DenialLog = Pick<Server, 'raft' | 'consensus'>

/**
 * Checks that the feature level supports denials. A server of an older release would apply these commands differently.
 *
 * @throws {ApiError} `not-ready`
 */
export function requireDenials(raft: DenialLog['raft']): void {
  if (raft.status().level < FEATURE_LEVELS.denials) throw new FeatureOffError(DENIALS_ARE_OFF)
}

/**
 * Commits a command, and resolves once this peer has applied it.
 *
 * @throws {ApiError} if the command is refused
 */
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
