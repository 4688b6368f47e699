/**
 * Commits the commands that change the list of denied content (`state/takedown/stored-denial.ts`), and turns refusals
 * into API errors.
 */

import { ApiError } from '@quorate/client/api'
import type { WriteOptions } from '../../../cluster/consensus/raft-consensus.ts'
import type { EraseOperation } from '../../../state/takedown/erase-ops.ts'
import type { DenialOperation } from '../../../state/takedown/stored-denial.ts'
import type { Server } from '../needs.ts'

/**
 * Commits a command, and resolves once this peer has applied it.
 *
 * @throws {ApiError} if the command is refused
 */
export async function commitDenial(
  { consensus }: Pick<Server, 'consensus'>,
  operation: DenialOperation | EraseOperation,
  call: WriteOptions = {}
): Promise<void> {
  const { result } = await consensus.commit(operation, call)
  if (result.ok || result.code === 'RESULT_GONE') return
  if (result.code === 'PIN_PROTECTED') throw new ApiError('pin-protected', result.message)
  throw new ApiError(result.code === 'DENIAL_NOT_FOUND' ? 'denial-not-found' : 'bad-request', result.message)
}
