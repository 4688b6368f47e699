/**
 * Commits the replacement of one pin by another (decision 0071). Used by `pins/requests/local-pins.ts` for the
 * operators, and by the mirrors.
 */

import { ApiError, type CidString, checkPin, InvalidPinError, type Pin, PinNotFoundError } from '@quorate/client/api'
import { OPERATORS } from '../../state/pins/claims.ts'
import type { RaftConsensus, UnpinOptions } from './raft-consensus.ts'

export type ReplacingConsensus = Pick<RaftConsensus, 'commit' | 'removal'>

/**
 * Turns a claimant's claims on `old` into a superseded claim, which keeps the old content until the successor has its
 * copies. If this function throws, nothing was changed, unless the error says that the outcome is unknown.
 *
 * @param successor - the new claim to add in the same command, or the CID of a pin that the claimant has already made
 * @throws {PinNotFoundError} if the claimant has no claim on `old`
 */
export async function logReplace(
  consensus: ReplacingConsensus,
  old: CidString,
  successor: Pin | CidString,
  { claimant = OPERATORS, ...call }: UnpinOptions
): Promise<void> {
  const next = typeof successor === 'string' ? { successor } : { successor: successor.cid, pin: successor }
  if (next.pin !== undefined) checkPin(next.pin)
  const removal = consensus.removal(call)
  const { result } = await consensus.commit({ kind: 'replace', old, ...next, scope: { claimant }, removal }, call)
  if (result.ok || result.code === 'RESULT_GONE') return
  if (result.code === 'PIN_NOT_FOUND') throw new PinNotFoundError()
  if (result.code === 'PIN_PROTECTED') throw new ApiError('pin-protected', result.message)
  if (result.code === 'CONTENT_ERASED') throw new ApiError('content-denied', result.message)
  if (['PIN_NEEDED', 'INVALID_CLAIM', 'TOO_MANY_CLAIMS'].includes(result.code))
    throw new InvalidPinError(result.message)
  throw new Error(`Cannot replace ${old}: ${result.message}`)
}
